// Texts that users have written: names, values and secrets of any length, in any script.

import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { describeHidden, HIDDEN_IN_VALUE, symbolsOf, visible, visibleProse } from "../lib/characters";
import { count, relativeTime } from "../lib/format";
import { type Json, toText, typeOf } from "../lib/json";
import { useResult } from "../lib/load";
import { Button, CopyButton } from "./button";
import { Badge } from "./notice";

const VALUE_SHOWN_MAX = 4000;
/** A longer word is an ID or a key, which may break anywhere so that it fits on a phone. */
const WORD_MAX = 20;
/** The end of a word within a name: after its separators, or before a capital in camel case. `.env` is one word. */
const WORD_END = /(?=[\p{L}\p{N}])(?<=[\p{L}\p{M}\p{N}][/_.:@=-]+)|(?<=\p{Ll}{3})(?=\p{Lu}\p{Ll}{2})/u;
const AFTER_SLASH = /(?<=\/)(?=[\p{L}\p{N}])/u;
const LONG_WORD = new RegExp(String.raw`(\S{${WORD_MAX + 1},})`, "u");

/** Lets a line break at each of the `places` in a text, and within long words. The text itself does not change. */
export function breakable(text: string, places: RegExp = AFTER_SLASH): ComponentChildren {
  const mark = (part: string, index: number): VNode | string => (index % 2 ? <span class="long">{part}</span> : part);
  return text.split(places).map((word, index) => [index > 0 && <wbr />, word.split(LONG_WORD).map(mark)]);
}

/** A name or a path. Its direction does not affect the text around it. */
export function Name({ children }: { children: string }): VNode {
  return <bdi class="name">{breakable(visible(children), WORD_END)}</bdi>;
}

/** A description, an error message or another sentence that can contain names. */
export function Prose({ children }: { children: string }): VNode {
  return <bdi class="prose">{breakable(visibleProse(children))}</bdi>;
}

/** A text with symbols at its hidden characters. The style sheet draws them, so that they are not copied. */
function marked(text: string, hidden: RegExp): (string | VNode)[] {
  const mark = (part: string): VNode => (
    <span class="hidden-character" data-symbol={symbolsOf(part)}>
      <span>{part}</span>
    </span>
  );
  return text.split(hidden).map((part, index) => (index % 2 ? mark(part) : part));
}

/** A text in a fixed-width font. A long one is shortened until the user asks for all of it. */
export function Text({ text, hidden = HIDDEN_IN_VALUE }: { text: string; hidden?: RegExp }): VNode {
  const [isWhole, setWhole] = useState(false);
  const isShortened = !isWhole && text.length > VALUE_SHOWN_MAX;
  const mayScroll = text.length > 300 || text.split("\n", 13).length > 12;
  return (
    <span class="value">
      <bdi tabIndex={mayScroll ? 0 : undefined}>
        {marked(isShortened ? `${text.slice(0, VALUE_SHOWN_MAX)}…` : text, hidden)}
      </bdi>
      {isShortened && <Button onClick={() => setWhole(true)}>Show all {count(text.length, "character")}</Button>}
    </span>
  );
}

/** Says what the text of a value does not show: its type, that it is empty, or that it has hidden characters. */
function Remark({ value }: { value: Json }): VNode | null {
  if (typeof value !== "string") return <Badge>{typeOf(value)}</Badge>;
  if (value === "") return <Badge>empty</Badge>;

  const hidden = describeHidden(value);
  return hidden ? <Badge tone="warning">{hidden}</Badge> : null;
}

/** A stored or issued value of any type, exactly as the server has returned it. */
export function Value({ children }: { children: Json }): VNode {
  return (
    <span class="remarked">
      <Text text={toText(children)} />
      <Remark value={children} />
    </span>
  );
}

/** A secret with the buttons "Show WHAT" and "Copy WHAT". While it is masked, it is not in the page. */
export function Masked({ value, what }: { value: Json; what: string }): VNode {
  // The end of the session masks the value again.
  const [isShown, setShown] = useResult<boolean>([]);
  const label = `${isShown ? "Hide" : "Show"} ${visible(what)}`;
  return (
    <span class="masked">
      {isShown ? (
        <Value>{value}</Value>
      ) : (
        <span class="remarked">
          <span class="dots" role="img" aria-label="hidden">
            ••••••••••••
          </span>
          <Remark value={value} />
        </span>
      )}
      <Button kind="quiet" icon={isShown ? "eyeOff" : "eye"} label={label} onClick={() => setShown(!isShown)} />
      <CopyButton text={toText(value)} what={visible(what)} />
    </span>
  );
}

/** A value that is no secret, with the button "Copy WHAT". */
export function Copyable({ value, what }: { value: string; what: string }): VNode {
  return (
    <span class="masked">
      <Value>{value}</Value>
      <CopyButton text={value} what={visible(what)} />
    </span>
  );
}

/** A time as "5 min ago", with the exact time as its tooltip. A number means seconds since 1970. */
export function Time({ at }: { at: string | number | null | undefined }): VNode {
  const time = new Date(typeof at === "number" ? at * 1000 : (at ?? ""));
  if (!(time.getTime() > 0)) return <span class="muted">–</span>;
  return (
    <time dateTime={time.toISOString()} title={time.toLocaleString()}>
      {relativeTime(time)}
    </time>
  );
}

/** A date with its time, and how long ago or ahead it is. A number means seconds since 1970. */
export function Moment({ at }: { at: string | number }): VNode {
  return (
    <>
      {new Date(typeof at === "number" ? at * 1000 : at).toLocaleString()} (<Time at={at} />)
    </>
  );
}
