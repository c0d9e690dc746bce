// Compares two texts line by line.

export interface DiffLine {
  kind: "same" | "removed" | "added";
  text: string;
}

/** The largest table for an exact comparison. Beyond it, the changed part counts as replaced as a whole. */
const CELLS_MAX = 4_000_000;

function marked(kind: DiffLine["kind"], lines: string[]): DiffLine[] {
  return lines.map((text) => ({ kind, text }));
}

/** Aligns two lists of lines along their longest common subsequence. */
function align(before: string[], after: string[]): DiffLine[] {
  if (before.length * after.length > CELLS_MAX) return [...marked("removed", before), ...marked("added", after)];
  const width = after.length + 1;
  // A cell holds the length of the longest common subsequence of `before` from line i and `after` from line j.
  const table = new Uint16Array((before.length + 1) * width);
  const common = (i: number, j: number): number => table[i * width + j] ?? 0;
  for (let i = before.length - 1; i >= 0; i--) {
    for (let j = after.length - 1; j >= 0; j--) {
      table[i * width + j] =
        before[i] === after[j] ? common(i + 1, j + 1) + 1 : Math.max(common(i + 1, j), common(i, j + 1));
    }
  }
  const lines: DiffLine[] = [];
  let [i, j] = [0, 0];
  while (i < before.length && j < after.length) {
    const kind = before[i] === after[j] ? "same" : common(i + 1, j) >= common(i, j + 1) ? "removed" : "added";
    lines.push({ kind, text: (kind === "added" ? after[j] : before[i]) ?? "" });
    if (kind !== "added") i++;
    if (kind !== "removed") j++;
  }
  return [...lines, ...marked("removed", before.slice(i)), ...marked("added", after.slice(j))];
}

/** Returns the lines of both texts in order. An empty text has no lines. */
export function diffLines(beforeText: string, afterText: string): DiffLine[] {
  const before = beforeText === "" ? [] : beforeText.split("\n");
  const after = afterText === "" ? [] : afterText.split("\n");
  const shorter = Math.min(before.length, after.length);
  let [head, tail] = [0, 0];
  while (head < shorter && before[head] === after[head]) head++;
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  return [
    ...marked("same", before.slice(0, head)),
    ...align(before.slice(head, before.length - tail), after.slice(head, after.length - tail)),
    ...marked("same", before.slice(before.length - tail)),
  ];
}
