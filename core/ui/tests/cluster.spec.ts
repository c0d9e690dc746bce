// The cluster page, with real nodes that fail.

import { execFileSync, spawn } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, inspect, open, test } from "./support";
import { freePort, PROGRAM, Server } from "./support/server";

const button = (within, name) => within.getByRole("button", { name, exact: true });
const box = (page, node) => page.getByRole("article", { name: node.name });
const verdict = (page) => page.getByRole("region", { name: "State" }).getByRole("heading");
const figure = (page, name) => page.locator(".cluster-figures > div", { hasText: name }).getByRole("definition");
const setup = (page) => page.locator(".cluster-setup").getByRole("definition");
const findings = (page) => page.getByRole("list", { name: "Problems and notes" });

/** Waits until one of the nodes is active, and the page shows it. */
async function activeOf(page, nodes) {
  let active = nodes[0];
  await expect(async () => {
    const statuses = await Promise.all(nodes.map((node) => node.health()));
    active = nodes[statuses.indexOf(200)];
    expect(await box(page, active).textContent({ timeout: 1000 })).toContain("Active");
  }).toPass({ intervals: [100], timeout: 60_000 });
  return active;
}

test("three nodes: a step-down, a failover, and a node that does not answer", async ({ page, servers }) => {
  const nodes = await servers.cluster(3);
  const own = nodes[0];
  await open(page, own, "cluster");
  await expect(verdict(page)).toHaveText("Healthy");
  await expect(page.getByText("The cluster survives the failure of any one node.")).toBeVisible();
  await expect(figure(page, "Failure tolerance")).toHaveText("1 node");
  await expect(page.getByRole("article").filter({ hasText: /Standby.*no lag.*Ready/ })).toHaveCount(2);
  await expect(page.getByRole("row", { name: /raft Storage Bundled [\d.]+ Read [\d.]+\s.?s/ })).toBeVisible();
  await expect(page.getByRole("row", { name: /raft HA lock/ })).toBeVisible();
  await expect(setup(page)).toHaveText(["raft Bundled", "raft Bundled", "shamir Bundled"]);
  await inspect(page, "cluster-page");

  await button(page, "Step down").click();
  await button(page.getByRole("dialog"), "Step down").click();
  const changes = page.getByRole("list", { name: "Changes" });
  await expect(changes).toContainText(`${own.name} is a standby`);

  const lost = await activeOf(page, nodes.slice(1));
  await lost.kill();
  await expect(box(page, lost)).toContainText("Unreachable");
  const survivors = nodes.filter((node) => node !== lost);
  await expect(changes).toContainText(`${(await activeOf(page, survivors)).name} is active`);
  await expect(verdict(page)).toHaveText("1 problem");
  await expect(figure(page, "Failure tolerance")).toHaveText("0 nodes");
  await expect(findings(page)).toContainText(`${lost.name}: the node does not respond`);
  await expect(findings(page)).toContainText("remove it with strongroom operator raft remove-peer");
  await inspect(page, "cluster-failover");

  await own.kill();
  await expect(verdict(page)).toHaveText("State unknown");
  await expect(page.getByRole("region", { name: "State" })).toContainText(/As of \d+ (s|min) ago/);
  await expect(page.getByText("Live", { exact: true })).toHaveCount(0);
  if (process.env.SHOTS) await inspect(page, "cluster-no-answer");
});

test("a node without a majority shows its own report @slow", async ({ page, servers }) => {
  const nodes = await servers.cluster(3);
  await open(page, nodes[2], "cluster");
  await expect(verdict(page)).toHaveText("Healthy");
  await Promise.all([nodes[0].kill(), nodes[1].kill()]);
  await expect(verdict(page)).toHaveText("No node is active");
  await expect(findings(page)).toContainText("Start the other nodes or repair their connections");
  await expect(figure(page, "Reachable nodes")).toHaveText("1 of 3");
  await expect(page.locator(".card", { hasText: "Storage backend, HA lock and plugins" })).toContainText(
    /As of \d+ (s|min) ago/,
  );
  await inspect(page, "cluster-no-majority");
});

test("a single server: a snapshot, a token without rights, and the seal", async ({ page, servers }) => {
  const server = await servers.dev();
  await open(page, server, "cluster");
  await expect(verdict(page)).toHaveText("Healthy");
  await expect(findings(page)).toContainText("The data is only in memory");
  await expect(figure(page, "Last snapshot")).toHaveText("None known");
  await expect(button(page, "Seal")).toBeVisible();
  await expect(page.getByRole("button", { name: /Step down|Add a node/ })).toHaveCount(0);
  await expect(setup(page)).toHaveText(["inmem Bundled", "None", "shamir Bundled"]);
  await inspect(page, "cluster-page-empty");

  const [saved] = await Promise.all([page.waitForEvent("download"), button(page, "Download snapshot").click()]);
  expect(saved.suggestedFilename()).toMatch(/^strongroom-\d{8}T\d{6}Z\.snap$/);
  // The command fails unless the file is a complete snapshot.
  execFileSync(PROGRAM, ["operator", "snapshot", "inspect", await saved.path()], { env: { HOME: servers.folder } });
  await expect(figure(page, "Last snapshot")).toHaveText(/just now|ago/);

  await open(page, server, "cluster", await server.tokenWith('path "sys/seal" { capabilities = ["update", "sudo"] }'));
  await expect(verdict(page)).toHaveText("Unsealed");
  await expect(page.getByText("It needs read on sys/ha-status/connectivity")).toBeVisible();
  await expect(page.getByText("It needs read and sudo on sys/plugins/runtime")).toBeVisible();
  await expect(button(page, "Seal")).toBeVisible();
  await expect(button(page, "Download snapshot")).toHaveCount(0);
  await expect(setup(page)).toHaveText(["inmem", "None", "shamir Bundled"]);
  await inspect(page, "cluster-denied");

  await button(page, "Seal").click();
  await expect(page.getByRole("dialog")).toContainText("No standby can take over");
  await button(page.getByRole("dialog"), "Seal").click();
  await server.untilHealth(503);
});

test("a join token is created and revoked, and a failing schedule has a remedy", { tag: "@slow" }, async ({
  page,
  servers,
}) => {
  const [node] = await servers.cluster(1);
  const schedule = { interval: "1h", path_prefix: join(servers.folder, "missing") };
  mkdirSync(schedule.path_prefix);
  await node.write("sys/storage/raft/snapshot-auto/config/offsite", schedule);
  rmSync(schedule.path_prefix, { recursive: true, maxRetries: 3 });
  const path_prefix = join(servers.folder, "backups");
  mkdirSync(path_prefix);
  await node.write("sys/storage/raft/snapshot-auto/config/daily", { interval: "24h", path_prefix });
  await open(page, node, "cluster");

  await button(page, "Add a node").click();
  await page.getByLabel("Join address").fill("ftp://127.0.0.1:1");
  await button(page, "Create join token").click();
  await expect(page.getByRole("dialog").getByRole("alert")).toContainText("ftp://127.0.0.1:1");
  await page.getByLabel("Join address").fill("");
  await button(page, "Create join token").click();
  await button(page, "Copy join token").click();
  await expect.poll(() => page.evaluate(() => navigator.clipboard.readText())).toMatch(/^srpeer1_/);
  await expect(page.getByRole("dialog")).not.toContainText("srpeer1_");
  await inspect(page, "cluster-peer");
  await button(page, "Revoke").click();
  await expect(page.getByRole("dialog")).toHaveCount(0);
  const { key_info } = await node.read("sys/peers/credentials?list=true");
  expect(Object.values(key_info).map(({ state }) => state)).toEqual(["revoked"]);

  await expect(findings(page)).toContainText(/Schedule offsite: .* failed.*check the destination/);
  await expect(page.getByRole("list", { name: "Snapshots" })).toContainText(
    /daily.*every 24 h(just now|\d+ (s|min) ago)/,
  );
});

test("a replication link waits, streams and breaks @slow", async ({ page, servers }) => {
  const [west] = await servers.cluster(1);
  const [east] = await servers.cluster(1);
  await west.write("sys/replication/dr/primary/enable");
  const { wrap_info } = await west.write("sys/replication/dr/primary/secondary-token", { id: "east" });
  await open(page, west, "cluster");
  const link = page.getByRole("row", { name: /east DR secondary/ });
  await expect(link).toContainText("Has not joined");
  await expect(findings(page)).toContainText("strongroom operator replication join");

  await east.write("sys/replication/dr/secondary/enable", { token: wrap_info.token });
  await expect(link).toContainText(/Streaming.*Ready/);
  await expect(verdict(page)).toHaveText("Healthy");
  await inspect(page, "cluster-replication");

  await east.kill();
  await expect(link).toContainText("Disconnected");
  await expect(verdict(page)).toHaveText("1 problem");
  await expect(findings(page)).toContainText("DR secondary east: ");
  await inspect(page, "cluster-replication-down");
});

test("a standby and a secondary with other settings @slow", async ({ page, servers }) => {
  const [west] = await servers.cluster(1);
  const standby = Object.assign(await servers.node({ config: "introspection_endpoint = true" }), { keys: west.keys });
  await standby.write("sys/storage/raft/join", { leader_api_addr: west.address });
  await standby.unseal();
  await open(page, west, "cluster");
  await expect(page.getByRole("article").filter({ hasText: /Standby.*Differs/ })).toHaveCount(1);
  await expect(findings(page).getByRole("listitem").filter({ hasText: "introspection_endpoint" })).toHaveCount(1);

  const [east] = await servers.cluster(1, { config: 'max_lease_ttl = "1h"' });
  await west.write("sys/replication/dr/primary/enable");
  const { wrap_info } = await west.write("sys/replication/dr/primary/secondary-token", { id: "east" });
  await east.write("sys/replication/dr/secondary/enable", { token: wrap_info.token });
  await expect(page.getByRole("row", { name: /east DR secondary/ })).toContainText("Differs");
  await expect(findings(page)).toContainText("max_lease_ttl");
  await inspect(page, "cluster-differences");

  await button(page, "Step down").click();
  await expect(page.getByRole("dialog")).toContainText("introspection_endpoint");
});

/** Starts etcd, which ends with the other servers. Returns its address. */
async function startEtcd(servers) {
  const [client, peer] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
  const flags = [
    `--data-dir=${join(servers.folder, "etcd")}`,
    `--listen-client-urls=${client}`,
    `--advertise-client-urls=${client}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=default=${peer}`,
  ];
  servers.all.push(Object.assign(new Server(client), { process: spawn("etcd", flags, { stdio: "ignore" }) }));
  await expect(async () => expect((await fetch(`${client}/health`)).ok).toBe(true)).toPass({ intervals: [100] });
  return client;
}

/** Starts a node on etcd, whose seal is the transit key `unseal` of the server `kms`. */
async function nodeOnEtcd(servers, etcd, kms) {
  const [port, clusterPort] = [await freePort(), await freePort()];
  const file = join(servers.folder, `${port}.hcl`);
  const config = `ui = true
    disable_mlock = true
    api_addr = "http://127.0.0.1:${port}"
    cluster_addr = "https://127.0.0.1:${clusterPort}"
    storage "etcd" {
      address = "${etcd}"
      ha_enabled = true
    }
    seal "transit" {
      address = "${kms.address}"
      token = "${kms.token}"
      mount_path = "transit"
      key_name = "unseal"
      health_check_interval = "1s"
      health_check_timeout = "10s"
      health_check_interval_unhealthy = "1s"
    }
    listener "tcp" {
      address = "127.0.0.1:${port}"
      cluster_address = "127.0.0.1:${clusterPort}"
      tls_disable = true
    }`;
  writeFileSync(file, config, { mode: 0o600 });
  return Object.assign(await servers.add(port, [`-config=${file}`]), { name: `127.0.0.1:${clusterPort}` });
}

test("two nodes on etcd: a step-down, and a seal that fails @slow", async ({ page, servers }) => {
  const [etcd, kms] = [await startEtcd(servers), await servers.dev()];
  await kms.write("sys/mounts/transit", { type: "transit" });
  await kms.write("transit/keys/unseal");
  const first = await nodeOnEtcd(servers, etcd, kms);
  first.token = (await first.write("sys/init", { recovery_shares: 1, recovery_threshold: 1 })).root_token;
  await first.untilHealth(200);
  const second = await nodeOnEtcd(servers, etcd, kms);
  await open(page, first, "cluster");
  await expect(page.getByText("any one node, as long as its storage works")).toBeVisible();
  await expect(page.getByRole("row", { name: /etcd HA lock/ })).toBeVisible();
  await expect(setup(page)).toHaveText(["etcd Bundled", "etcd Bundled", "transit Bundled"]);
  await expect(page.getByRole("list", { name: "Seals" })).toContainText(
    /Auto-unseal with transit, KMS key [\w-]+:transit\/v1Healthy/,
  );

  await button(page, "Step down").click();
  await button(page.getByRole("dialog"), "Step down").click();
  await expect(box(page, second)).toContainText("Active");
  await kms.kill();
  await expect(page.getByRole("list", { name: "Seals" })).toContainText("Failed");
  await expect(findings(page)).toContainText(/Seal transit: the seal does not work.*not restart.*seals rewrap/);
  const failing = findings(page).getByRole("listitem").filter({ hasText: "the seal does not work" });
  await expect(failing).toHaveCount(1);
  for (const node of [first, second]) await expect(failing).toContainText(node.name);
  await inspect(page, "cluster-seal-fails");
});
