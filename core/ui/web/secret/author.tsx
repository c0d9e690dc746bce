// The person or application that has written or deleted a version.

import type { VNode } from "preact";
import { useNames } from "../access/names";
import { visible } from "../lib/characters";
import { Name } from "../parts/text";
import type { Author } from "./read";

type Recorded = Author | null | undefined;

/** Returns a function that shows one of `authors`: by the entity if the token may see it, or else by the token's name. */
export function useAuthors(authors: Recorded[]): (author: Recorded) => VNode {
  const names = useNames(
    "entity",
    authors.map((author) => author?.entity_id),
  );
  return (author) => {
    const { actor, entity_id = "" } = author ?? {};
    const name = names.get(entity_id) ?? actor ?? entity_id;
    if (!name) return <span class="muted">unknown</span>;
    const details = [actor && `Token: ${visible(actor)}`, entity_id && `Entity ID: ${entity_id}`];
    return (
      <span title={details.filter(Boolean).join("\n")}>
        <Name>{name}</Name>
      </span>
    );
  };
}
