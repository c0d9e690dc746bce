// Modal dialogs. The browser keeps the focus inside them, and returns it afterwards.

import type { ComponentChildren, VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { visible } from "../lib/characters";
import { useAction } from "../lib/load";
import { pageIsHidden } from "../lib/page-root";
import { useStore } from "../lib/store";
import { Button } from "./button";
import { Form, TextField } from "./form";
import type { IconName } from "./icon";
import { Name } from "./text";

interface DialogProps {
  title: string;
  /** Without it, the dialog has no heading, and the user cannot close it. */
  onClose?: () => void;
  wide?: boolean;
  children: ComponentChildren;
}

/** A dialog that is open while it is rendered. */
export function Dialog({ title, onClose, wide, children }: DialogProps): VNode {
  const element = useRef<HTMLDialogElement>(null);
  const isPageHidden = useStore(pageIsHidden);
  // A dialog is no longer modal after its page has left the document, so it opens again.
  useLayoutEffect(() => {
    const dialog = element.current;
    if (!dialog?.isConnected) return;

    const opener = document.activeElement;
    dialog.showModal();
    dialog.querySelector<HTMLElement>("[autofocus], input, textarea, select")?.focus();
    return () => {
      dialog.close();
      if (opener instanceof HTMLElement) opener.focus();
    };
  }, [isPageHidden]);
  const cancel = (event: Event): void => {
    // A file input sends the same event when its picker is dismissed.
    if (event.target !== element.current) return;
    event.preventDefault();
    onClose?.();
  };
  // A second Escape closes a dialog although the first was cancelled.
  const reopen = (): void => {
    if (element.current?.isConnected && !element.current.open) element.current.showModal();
  };
  return (
    <dialog
      ref={element}
      class={wide ? "wide" : undefined}
      aria-label={visible(title)}
      onCancel={cancel}
      onClose={reopen}
    >
      {onClose && (
        <header class="dialog-head">
          <h2>
            <Name>{title}</Name>
          </h2>
          <Button kind="quiet" icon="close" label="Close" onClick={onClose} />
        </header>
      )}
      <div class="stack">{children}</div>
    </dialog>
  );
}

interface ConfirmProps {
  /** The text of both buttons, such as "Delete". */
  verb: string;
  /** The question, such as "Delete the policy reader?". */
  title: string;
  /** The name of the first button for screen readers, where a page has several with the same verb. */
  label?: string;
  icon?: IconName;
  kind?: "quiet";
  /** Set it if the action destroys nothing. */
  harmless?: boolean;
  /** The name that the user must type. Give it if the action destroys something for good. */
  name?: string;
  onConfirm(): Promise<unknown>;
  /** The consequences. */
  children: ComponentChildren;
}

/** A button that asks before it acts. An error stays in the dialog. */
export function ConfirmButton({ verb, label, icon, kind, ...question }: ConfirmProps): VNode {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <Button icon={icon} kind={kind} risky={!question.harmless} label={label} onClick={() => setOpen(true)}>
        {verb}
      </Button>
      {isOpen && <ConfirmDialog {...question} verb={verb} onClose={() => setOpen(false)} />}
    </>
  );
}

export function ConfirmDialog(props: Omit<ConfirmProps, "icon" | "kind" | "label"> & { onClose(): void }): VNode {
  const [typed, setTyped] = useState("");
  // Nobody can type invisible characters, so the name is compared as the dialog shows it.
  const bare = (text: string): string => visible(text).replace(/[/…]$/, "");
  const { name } = props;
  const isConfirmed = name === undefined || [typed, typed.trim()].some((it) => bare(it) === bare(name));
  const action = useAction(async () => {
    if (!isConfirmed) return;
    await props.onConfirm();
    props.onClose();
  });

  // A request that was sent cannot be cancelled, and only the dialog can show its error.
  const close = (): void => {
    if (!action.isBusy) props.onClose();
  };
  const cancel = (
    <Button disabled={action.isBusy} onClick={close}>
      Cancel
    </Button>
  );
  return (
    <Dialog title={props.title} onClose={close}>
      <Form action={action} submit={props.verb} danger={!props.harmless} disabled={!isConfirmed} actions={cancel}>
        {name === undefined ? <div>{props.children}</div> : <div class="loss">{props.children}</div>}
        {name !== undefined && (
          <TextField
            label="Type the name to confirm"
            help={
              <>
                The name is <code>{bare(name)}</code>
              </>
            }
            value={typed}
            onChange={setTyped}
          />
        )}
      </Form>
    </Dialog>
  );
}
