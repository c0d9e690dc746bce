// The keys of a secret, each with its masked value.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { JsonObject } from "../lib/json";
import { SearchField } from "../parts/form";
import { Table } from "../parts/table";
import { Masked, Name } from "../parts/text";
import "./secret.css";

/** A list with more keys than this gets a filter. */
export const FILTER_ABOVE = 12;

export function matches(key: string, filter: string): boolean {
  return key.toLowerCase().includes(filter.toLowerCase());
}

/** Put it into `<Card flush>`. */
export function SecretValues({ data }: { data: JsonObject }): VNode {
  const [filter, setFilter] = useState("");
  const entries = Object.entries(data);
  const hasFilter = entries.length > FILTER_ABOVE;
  const rows = hasFilter ? entries.filter(([key]) => matches(key, filter)) : entries;
  return (
    <div class="secret-values">
      {hasFilter && (
        <div class="card-body">
          <SearchField label="Filter keys" value={filter} onChange={setFilter} />
        </div>
      )}
      <Table
        label="Values"
        rows={rows}
        rowKey={([key]) => key}
        columns={[
          { title: "Key", cell: ([key]) => <Name>{key || '""'}</Name> },
          { title: "Value", cell: ([key, value]) => <Masked value={value} what={key} /> },
        ]}
      />
      {rows.length === 0 && <p class="card-body muted">{hasFilter ? "No key matches." : "There are no keys."}</p>}
    </div>
  );
}
