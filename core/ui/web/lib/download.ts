// Saves data as a file on the user's computer.

export function download(name: string, content: Blob | string): void {
  const anchor = document.createElement("a");
  anchor.href = URL.createObjectURL(typeof content === "string" ? new Blob([content]) : content);
  anchor.download = name;
  anchor.click();
  setTimeout(() => URL.revokeObjectURL(anchor.href), 60_000);
}
