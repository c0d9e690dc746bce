// The page of the audit devices.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { useLoad } from "../lib/load";
import { Button } from "../parts/button";
import { ConfirmButton, ConfirmDialog } from "../parts/dialog";
import { SelectField, TextField } from "../parts/form";
import { Await, Badge, Empty, toast } from "../parts/notice";
import { Card, Page } from "../parts/page";
import { Table } from "../parts/table";
import { Copyable, Name, Prose } from "../parts/text";
import { checkedName, useValues } from "../tasks/parts";

interface Device {
  name: string;
  type: string;
  description: string;
  options: Record<string, string> | null;
}

/** For each type, the option that names the destination, its label, its default, and an example. */
const TYPES = {
  file: ["file_path", "File", "audit.log", ""],
  socket: ["address", "TCP address", "", "logs.example.com:9090"],
  syslog: ["socket_path", "Socket", "/dev/log", ""],
  http: ["uri", "URL", "", "https://logs.example.com/in"],
} as const;
type Type = keyof typeof TYPES;

async function loadDevices(): Promise<Device[]> {
  const table = await api.read<Record<string, Device>>("sys/audit");
  return Object.entries(table).map(([path, device]) => ({ ...device, name: path.replace(/\/$/, "") }));
}

export function AuditPage(): VNode {
  const loaded = useLoad(loadDevices, []);
  const can = useCan(["sys/audit/-"]);
  const [isAdding, setAdding] = useState(false);
  const add = can("sys/audit/-", "update", "sudo") && (
    <Button kind="primary" icon="plus" onClick={() => setAdding(true)}>
      Enable device
    </Button>
  );
  return (
    <Page
      title="Audit devices"
      intro="Once auditing is enabled, the server handles a request only after at least one device has logged it."
      actions={add}
      command={command("audit list", "-detailed")}
    >
      <Await loaded={loaded}>
        {(devices) =>
          devices.length > 0 ? (
            <Devices devices={devices} mayDisable={can("sys/audit/-", "delete", "sudo")} onChange={loaded.reload} />
          ) : (
            <Empty icon="alert" title="Audit logging is off">
              Enable a device to record who accesses each secret.
            </Empty>
          )
        }
      </Await>
      {isAdding && <NewDevice onEnabled={loaded.reload} onClose={() => setAdding(false)} />}
    </Page>
  );
}

function Devices({
  devices,
  mayDisable,
  onChange,
}: {
  devices: Device[];
  mayDisable: boolean;
  onChange(): void;
}): VNode {
  const disable = ({ name }: Device): VNode => {
    const remove = async (): Promise<void> => {
      await api.remove(`sys/audit/${name}`);
      toast(`Disabled the audit device ${name}`);
      onChange();
    };
    return (
      <ConfirmButton
        kind="quiet"
        verb="Disable"
        label={`Disable ${name}`}
        name={name}
        title={`Disable the audit device ${name}?`}
        onConfirm={remove}
      >
        {devices.length === 1 && "This is the last device, so requests will no longer be logged. "}
        You will no longer be able to compare values with the hashes in its log.
      </ConfirmButton>
    );
  };
  const destination = ({ type, options }: Device): VNode => (
    <>
      <Name>{options?.[TYPES[type as Type]?.[0]] ?? options?.path ?? "–"}</Name>{" "}
      {options?.log_raw === "true" && <Badge tone="bad">Logs secrets in plaintext</Badge>}
    </>
  );
  return (
    <Card flush>
      <Table<Device>
        label="Audit devices"
        rows={devices}
        rowKey={(it) => it.name}
        columns={[
          { title: "Name", cell: (it) => <Name>{it.name}</Name> },
          { title: "Type", kind: "optional", cell: (it) => <Badge>{it.type}</Badge> },
          { title: "Destination", cell: destination },
          { title: "Description", kind: "optional", cell: (it) => <Prose>{it.description}</Prose> },
          mayDisable && { title: "Actions", kind: "actions", cell: disable },
        ]}
      />
    </Card>
  );
}

function NewDevice({ onEnabled, onClose }: { onEnabled(): void; onClose(): void }): VNode {
  const { values, bind } = useValues({ type: "file" as Type, name: "", destination: "" });
  const { type } = values;
  const [option, label, usual, example] = TYPES[type];
  const [name, destination] = [values.name || type, values.destination.trim() || usual];
  const enable = async (): Promise<void> => {
    await api.write(`sys/audit/${checkedName("name", name)}`, { type, options: { [option]: destination } });
    toast(`Enabled the audit device ${name}`);
    onEnabled();
  };
  const declared = type === "file" && !values.destination ? "/var/log/strongroom/audit.log" : destination || example;
  const stanza = `audit "${type}" ${JSON.stringify(name)} {\n  options {\n    ${option} = ${JSON.stringify(declared)}\n  }\n}`;
  const help =
    type === "file"
      ? "Relative paths are resolved against the server's audit_directory."
      : "Must be listed in the server's audit_destinations.";
  return (
    <ConfirmDialog harmless verb="Enable" title="Enable an audit device" onConfirm={enable} onClose={onClose}>
      <div class="stack">
        <div class="field-pair">
          <SelectField<Type> label="Type" options={Object.keys(TYPES) as Type[]} {...bind("type")} />
          <TextField label="Name" placeholder={type} {...bind("name")} />
        </div>
        <TextField
          label={label}
          required={!usual}
          placeholder={usual || `e.g. ${example}`}
          help={help}
          {...bind("destination")}
        />
        <p class="muted">
          This requires <code>unsafe_allow_api_audit_creation</code>. Without it, add this to the configuration of each
          node, and send SIGHUP:
        </p>
        <Copyable value={stanza} what="stanza" />
      </div>
    </ConfirmDialog>
  );
}
