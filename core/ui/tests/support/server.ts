// Real servers on free ports, in temporary folders.

import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect } from "@playwright/test";

export const PROGRAM =
  process.env.STRONGROOM_BIN ?? fileURLToPath(new URL("../../../../target/debug/strongroom", import.meta.url));

const given = new Set();

/** Returns a free port below those that the system gives to outgoing connections. */
export async function freePort() {
  for (;;) {
    // Each worker has its own range. Browsers refuse some lower ports.
    const port = 11_000 + Number(process.env.TEST_PARALLEL_INDEX ?? 0) * 4000 + Math.floor(Math.random() * 4000);
    if (given.has(port)) continue;
    given.add(port);
    const probe = createServer().listen(port, "127.0.0.1");
    const isFree = await once(probe, "listening").then(
      () => true,
      () => false,
    );
    await new Promise((resolve) => probe.close(resolve));
    if (isFree) return port;
  }
}

export class Server {
  /** The root token and the unseal keys, once the server is initialized. */
  token = "";
  keys = [];
  log = "";

  constructor(address, folder, args) {
    Object.assign(this, { address, folder, args });
  }

  async start() {
    const env = { PATH: process.env.PATH, HOME: this.folder };
    this.process = spawn(PROGRAM, ["server", ...this.args], { env, stdio: ["ignore", "pipe", "pipe"] });
    for (const stream of [this.process.stdout, this.process.stderr]) {
      stream.on("data", (text) => {
        this.log += text;
      });
    }
    await expect
      .poll(async () => this.process.exitCode !== null || (await this.health()) !== 0, { intervals: [50] })
      .toBe(true);
    expect(this.process.exitCode, this.log).toBeNull();
    return this;
  }

  async kill() {
    if (this.process.exitCode !== null || this.process.signalCode !== null) return;
    this.process.kill("SIGKILL");
    await once(this.process, "exit");
  }

  /** Returns the status of `sys/health`: 200 for the active node, 429 for a standby, 0 without an answer. */
  health() {
    return fetch(`${this.address}/v1/sys/health`, { method: "HEAD" }).then(
      (answer) => answer.status,
      () => 0,
    );
  }

  async untilHealth(...statuses) {
    await expect.poll(async () => statuses.includes(await this.health()), { intervals: [50] }).toBe(true);
  }

  /** Sends a request, by default with the root token. A string is sent as it is. Throws unless it succeeds. */
  async call(method, path, body = undefined, headers = {}) {
    const answer = await fetch(`${this.address}/v1/${path}`, {
      method,
      headers: { "X-Vault-Token": this.token, ...headers },
      body: typeof body === "object" ? JSON.stringify(body) : body,
    });
    const text = await answer.text();
    if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${text}`);
    return text ? JSON.parse(text) : {};
  }

  read = async (path) => (await this.call("GET", path)).data;
  write = (path, body = {}) => this.call("POST", path, body);

  /** Returns a token with the default policy and the given rules. */
  async tokenWith(rules, settings = {}) {
    const name = `rules-${randomBytes(3).toString("hex")}`;
    await this.write(`sys/policies/acl/${name}`, { policy: rules });
    return (await this.write("auth/token/create", { policies: [name], ...settings })).auth.client_token;
  }

  /** Returns a token with the given rules. All tokens of one user have the same entity. */
  async tokenOf(user, rules) {
    await this.write(`sys/policies/acl/${user}`, { policy: rules });
    await this.write("auth/token/roles/users", { allowed_entity_aliases: "*" });
    return (await this.write("auth/token/create/users", { policies: [user], entity_alias: user })).auth.client_token;
  }

  async unseal() {
    for (const key of this.keys) await this.write("sys/unseal", { key });
    await this.untilHealth(200, 429);
  }
}

/** Starts servers, and ends them after the test. */
export class Servers {
  all = [];
  folder = mkdtempSync(join(tmpdir(), "strongroom-ui-"));

  add(port, args) {
    const server = new Server(`http://127.0.0.1:${port}`, this.folder, args);
    this.all.push(server);
    return server.start();
  }

  /** Starts a development server with KV 2 at `secret/`. */
  async dev(...flags) {
    const port = await freePort();
    const token = `root-${randomBytes(8).toString("hex")}`;
    const args = [
      "-dev",
      "-dev-no-store-token",
      `-dev-root-token-id=${token}`,
      `-dev-listen-address=127.0.0.1:${port}`,
    ];
    const server = await this.add(port, [...args, ...flags]);
    server.token = token;
    server.keys = [
      await expect
        .poll(() => server.log)
        .toContain("Root Token")
        .then(() => /Unseal Key: (\S+)/.exec(server.log)[1]),
    ];
    return server;
  }

  /** Starts a Raft node that is not initialized. `config` is added to its file, `storage` to its storage block. */
  async node({ name = `node-${this.all.length + 1}`, config = "", storage = "" } = {}) {
    const [port, clusterPort] = [await freePort(), await freePort()];
    const path = join(this.folder, name);
    mkdirSync(path, { mode: 0o700 });
    const lines = [
      "ui = true",
      "disable_mlock = true",
      `api_addr = "http://127.0.0.1:${port}"`,
      `cluster_addr = "https://127.0.0.1:${clusterPort}"`,
      `storage "raft" {\npath = "${path}"\nnode_id = "${name}"\n${storage}\n}`,
      `listener "tcp" {\naddress = "127.0.0.1:${port}"\ncluster_address = "127.0.0.1:${clusterPort}"\ntls_disable = true\n}`,
      config,
    ];
    writeFileSync(`${path}.hcl`, lines.join("\n"), { mode: 0o600 });
    return Object.assign(await this.add(port, [`-config=${path}.hcl`]), { name });
  }

  /** Starts an unsealed Raft cluster in which all nodes vote. The first node is active. */
  async cluster(size = 3, options = {}) {
    const first = await this.node(options);
    const { keys, root_token } = await first.write("sys/init", { secret_shares: 1, secret_threshold: 1 });
    Object.assign(first, { keys, token: root_token });
    await first.unseal();
    await first.untilHealth(200);
    await first.write("sys/storage/raft/autopilot/configuration", { server_stabilization_time: "1s" });
    const nodes = [first];
    while (nodes.length < size) {
      const node = Object.assign(await this.node(options), { keys, token: root_token });
      await node.write("sys/storage/raft/join", { leader_api_addr: first.address });
      await node.unseal();
      nodes.push(node);
    }
    const members = async () => (await first.read("sys/storage/raft/configuration")).config.servers;
    await expect
      .poll(async () => (await members()).filter(({ voter }) => voter).length, { intervals: [100] })
      .toBe(size);
    return nodes;
  }

  async stop() {
    await Promise.all(this.all.map((server) => server.kill()));
    rmSync(this.folder, { recursive: true, force: true });
  }
}
