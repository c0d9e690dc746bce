// Texts for numbers, durations, sizes and times.

/** Returns "1 secret" or "1,200 secrets". */
export function count(number: number, singular: string, plural = `${singular}s`): string {
  return `${number.toLocaleString("en", { maximumFractionDigits: 20 })} ${number === 1 ? singular : plural}`;
}

/** Returns an exact duration, such as "1 min 30 s", "24 h" or "30 days". Use it for settings and TTLs. */
export function duration(seconds: number): string {
  const days = seconds < 172_800 ? 0 : Math.floor(seconds / 86_400);
  const hours = Math.floor(seconds / 3600) - days * 24;
  const minutes = Math.floor(seconds / 60) % 60;
  // The server counts in nanoseconds, so further digits are floating-point errors.
  const rest = Number((seconds % 60).toFixed(9));
  const parts = [days && count(days, "day"), hours && `${hours} h`, minutes && `${minutes} min`, rest && `${rest} s`];
  return seconds > 0 ? parts.filter(Boolean).join(" ") : `${seconds} s`;
}

/** Returns a rounded duration, such as "45 s", "12 min" or "30 days". Use it only for measurements, such as an age. */
export function roughDuration(seconds: number): string {
  if (seconds < 90) return `${Math.round(seconds)} s`;
  if (seconds < 3570) return `${Math.round(seconds / 60)} min`;
  if (seconds < 172_800) return `${Math.round(seconds / 3600)} h`;
  const days = Math.round(seconds / 86_400);
  return days < 730 ? count(days, "day") : count(Math.round(days / 365.25), "year");
}

/** Returns "just now", "5 min ago" or "in 30 days". */
export function relativeTime(time: Date, now = Date.now()): string {
  const seconds = (time.getTime() - now) / 1000;
  if (Math.abs(seconds) < 5) return "just now";
  return seconds < 0 ? `${roughDuration(-seconds)} ago` : `in ${roughDuration(seconds)}`;
}

/** Returns an exact size, such as "2 MiB" or "1,500 bytes". */
export function size(bytes: number): string {
  const power = [3, 2, 1].find((it) => bytes > 0 && bytes % 1024 ** it === 0);
  return power ? `${(bytes / 1024 ** power).toLocaleString("en")} ${"KMG"[power - 1]}iB` : count(bytes, "byte");
}
