// Audit devices, quotas and backups, as an administrator who is not root.

import { mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, inspect, test } from "./support";
import { shoot, typeName } from "./support/access";
import { controls, openAsAdmin } from "./support/tasks";

test("audit devices, quotas and backups are set up with their defaults", async ({ page, servers }) => {
  const [logs, snapshots] = ["logs", "snapshots"].map((name) => join(servers.folder, name));
  for (const folder of [logs, snapshots]) mkdirSync(folder, { mode: 0o700 });
  const [server] = await servers.cluster(1, {
    config: `unsafe_allow_api_audit_creation = true\naudit_directory = "${logs}"`,
  });
  const { main, press, confirm, field, heading, download } = controls(page);
  const section = (name) => page.getByRole("navigation", { name: "Main" }).getByRole("link", { name }).click();
  const row = (name) => main.getByRole("row", { name });
  await openAsAdmin(page, server, "secrets");

  await section("Audit devices");
  await press("Enable device");
  await shoot(page, "audit-enable");
  await confirm("Enable");
  await expect(row("audit.log")).toBeVisible();
  expect(readFileSync(join(logs, "audit.log"), "utf8")).toContain('"path":"sys/audit"');
  await inspect(page, "audit");
  await press("Disable file");
  await expect(page.getByRole("dialog")).toContainText("This is the last device");
  await typeName(page, "file");
  await confirm("Disable");
  await heading("Audit logging is off");

  await section("Quotas");
  for (const [noun, name] of [
    ["rate limit", "all"],
    ["lease count quota", "leases"],
  ]) {
    await press(`New ${noun}`);
    await field("Name").fill(name);
    await expect(field("Path")).toBeVisible();
    await shoot(page, `quotas-new-${name}`);
    await confirm("Save");
    await expect(page.getByRole("dialog")).toBeHidden();
  }
  await expect(row("leases All")).toContainText("1 of 100,000");
  await expect(row("1,000 requests in 1 s")).toBeVisible();
  await inspect(page, "quotas");
  await server.write("sys/quotas/rate-limit/all", {
    rate: 900,
    interval: "90s",
    block_interval: "5s",
    group_by: "none",
  });
  const before = await server.read("sys/quotas/rate-limit/all");
  await press("Edit all");
  await field("Rate").fill("2000");
  await confirm("Save");
  await expect(row("2,000 requests in 1 min 30 s")).toBeVisible();
  expect(await server.read("sys/quotas/rate-limit/all")).toEqual({ ...before, rate: 2000 });
  await press("Delete all");
  await typeName(page, "all");
  await confirm("Delete");
  await heading("No rate limits yet");

  await section("Backups");
  await press("New schedule");
  await field("Name").fill("daily");
  await field("Storage type").selectOption("aws-s3");
  await expect(field("AWS S3 bucket")).toBeVisible();
  await field("Storage type").selectOption("local");
  await field("Path prefix").fill(snapshots);
  await shoot(page, "backups-new");
  await confirm("Save");
  await expect(row("daily")).toContainText("Every 24 h, keeps 7");
  await expect(row("daily").locator("time")).toBeVisible();
  await expect.poll(() => readdirSync(snapshots).join()).toMatch(/\.snap$/);
  expect((await download("Download snapshot")).length).toBeGreaterThan(1000);
  await inspect(page, "backups");
});
