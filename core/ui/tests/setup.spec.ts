// The first steps of a server: initialize, unseal and join.

import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, inspect } from "./support";
import { test } from "./support/outside";

const button = (page, name) => page.getByRole("button", { name, exact: true });
const heading = (page, name) => page.getByRole("heading", { name, exact: true });
const storedInBrowser = (page) => page.evaluate(() => JSON.stringify([localStorage, sessionStorage, document.cookie]));

/** Moves the focus to an element with the Tab key. */
async function tabTo(page, target) {
  await expect(target).toBeEnabled();
  for (let step = 0; step < 40; step += 1) {
    if (await target.evaluate((element) => element === document.activeElement)) return;
    await page.keyboard.press("Tab");
  }
  throw new Error(`the keyboard cannot reach ${target}`);
}

/** Pastes a text into the field that has the focus, and submits the form. */
async function enter(page, label, text) {
  await expect(page.getByLabel(label, { exact: true })).toBeFocused();
  await expect(page.locator('[aria-busy="true"]')).toHaveCount(0);
  await page.keyboard.insertText(text);
  await page.keyboard.press("Enter");
}

async function downloadKeys(page) {
  await tabTo(page, button(page, "Download all"));
  const [download] = await Promise.all([page.waitForEvent("download"), page.keyboard.press("Enter")]);
  const file = readFileSync(await download.path(), "utf8");
  const keys = Array.from(file.matchAll(/Key \d.*: (\S+)/g), ([, key]) => key);
  return { file, keys, token: /Root Token: (\S+)/.exec(file)[1] };
}

async function confirmKeys(page) {
  await expect(button(page, "Continue")).toBeDisabled();
  await tabTo(page, page.getByLabel("I have saved"));
  await page.keyboard.press("Space");
  await tabTo(page, button(page, "Continue"));
  await page.keyboard.press("Enter");
}

test("an operator initializes, unseals and logs in by keyboard below a prefix, and adds a node", async ({
  page,
  servers,
  withPrefix,
}) => {
  const [first, second] = await Promise.all([servers.node({ name: "first" }), servers.node({ name: "second" })]);
  const urls = [];
  page.on("request", (request) => urls.push(request.url()));
  await page.goto(`${withPrefix(first)}/ui/#/namespaces`);
  await expect(page.getByLabel("Unseal keys")).toBeFocused();
  await inspect(page, "start-initialize");
  await page.keyboard.press("Enter");

  await expect(heading(page, "Save the keys")).toBeVisible();
  await inspect(page, "start-keys");
  const { file, keys, token } = await downloadKeys(page);
  expect(keys).toHaveLength(5);
  expect(await page.content()).not.toContain(keys[0]);
  const questions = [];
  page.once("dialog", (dialog) => dialog.dismiss().then(() => questions.push(dialog.type())));
  await page.evaluate(() => void setTimeout(() => location.reload()));
  await expect.poll(() => questions).toEqual(["beforeunload"]);
  await confirmKeys(page);

  await enter(page, "Unseal key", "not a key");
  await expect(page.getByRole("alert")).toContainText("valid hex or base64");
  await enter(page, "Unseal key", `Unseal Key 1: ${keys[0].slice(0, 20)}\n${keys[0].slice(20)} `);
  await expect(page.getByText("1 of 3 keys entered")).toBeVisible();
  await enter(page, "Unseal key", `"${keys[0]}"`);
  await expect(page.getByText("already has this key")).toBeVisible();
  await first.write("sys/unseal", { key: keys[1] });
  await expect(page.getByText("2 of 3 keys entered")).toBeVisible();
  await inspect(page, "start-unseal");
  await button(page, "Start over").press("Enter");
  await page.getByRole("dialog").getByRole("button", { name: "Start over" }).press("Enter");
  await expect(page.getByText("0 of 3 keys entered")).toBeVisible();
  await tabTo(page, page.getByLabel("Unseal key"));
  await enter(page, "Unseal key", file);

  await first.untilHealth(200);
  await enter(page, "Token", `Initial Root Token: ${token}`);
  await expect(page.getByText("No namespaces here")).toBeVisible();
  expect(await storedInBrowser(page)).toBe('[{},{},""]');
  expect([page.url(), ...urls].filter((url) => url.includes(token))).toEqual([]);

  // A seal keeps the text of an open form.
  first.token = token;
  await button(page, "New namespace").press("Enter");
  await page.getByLabel("Name", { exact: true }).fill("typed");
  await first.write("sys/seal");
  await button(page, "Create").press("Enter");
  await expect(page.getByRole("dialog", { name: "Unseal" })).toBeVisible();
  await enter(page, "Unseal key", file);
  await expect(page.getByRole("dialog", { name: "Unseal" })).toBeHidden();
  await expect(page.getByLabel("Name", { exact: true })).toHaveValue("typed");
  await first.untilHealth(200);

  await page.goto(`${second.address}/ui/`);
  await button(page, "Join a cluster").press("Enter");
  await inspect(page, "start-join");
  await enter(page, "Leader API address", `${first.address}/ui/#/cluster`);
  await enter(page, "Unseal key", file);
  await expect(heading(page, "Log in")).toBeVisible();
  const { config } = await first.read("sys/storage/raft/configuration");
  expect(config.servers.map(({ node_id }) => node_id).sort()).toEqual(["first", "second"]);
});

test("recovery keys are encrypted with PGP, and the page waits for a KMS or takes emergency keys @slow", async ({
  page,
  servers,
}) => {
  const kms = await servers.dev();
  await kms.write("sys/mounts/transit", { type: "transit" });
  await kms.write("transit/keys/unseal");
  const settings = `address = "${kms.address}"\ntoken = "${kms.token}"\nmount_path = "transit"\nkey_name = "unseal"`;
  const node = await servers.node({ config: `seal "transit" {\n${settings}\n}` });
  const home = join(servers.folder, "gpg");
  mkdirSync(home, { mode: 0o700 });
  // The agent of gpg ends when its folder is deleted.
  const options = ["--batch", "--quiet", "--pinentry-mode=loopback", "--passphrase=", `--homedir=${home}`];
  const gpg = (args, input = undefined) => execFileSync("gpg", [...options, ...args], { input, stdio: "pipe" });
  const exported = (name, ...args) => ({ name, mimeType: "application/octet-stream", buffer: gpg(args) });
  const decrypt = (text) => gpg(["--decrypt"], Buffer.from(text, "base64")).toString();
  gpg(["--quick-generate-key", "holder", "future-default"]);

  await page.goto(`${node.address}/ui/`);
  await page.getByLabel("Recovery keys").fill("2");
  await page.getByLabel("Key threshold").fill("2");
  await page.getByText("Encrypt with PGP").click();
  const armored = exported("a.asc", "--export", "--armor");
  await page.getByLabel("key holders").setInputFiles([armored, exported("b.gpg", "--export-secret-keys")]);
  await button(page, "Initialize").click();
  await expect(page.getByRole("alert")).toContainText("b.gpg contains a private key");
  await inspect(page, "start-initialize-pgp");
  await page.getByLabel("key holders").setInputFiles([armored, exported("b.gpg", "--export")]);
  await page.getByLabel("for the root token").setInputFiles(armored);
  await button(page, "Initialize").click();
  // The keys stay on the page although the node is unsealed.
  await page.waitForResponse(async (answer) => answer.url().endsWith("seal-status") && !(await answer.json()).sealed);
  await inspect(page, "start-keys-pgp");
  const { keys, token } = await downloadKeys(page);
  await confirmKeys(page);
  await expect(heading(page, "Log in")).toBeVisible();

  node.token = decrypt(token);
  await node.untilHealth(200);
  const emergency = await node.write("sys/seals/emergency", { secret_shares: 2, secret_threshold: 2 });
  await node.write("sys/seal");
  await enter(page, "Recovery key", keys.map(decrypt).join(" "));
  await expect(heading(page, "Log in")).toBeVisible();

  await Promise.all([kms.kill(), node.kill()]);
  await node.start();
  await expect(page.getByText("Waiting for the transit seal")).toBeVisible();
  await inspect(page, "start-unseal-kms");
  await page.getByLabel("Seal for this key").selectOption("emergency");
  await page.getByLabel("Unseal key").focus();
  await enter(page, "Unseal key", emergency.data.keys[0]);
  await expect(page.getByText("1 of 2 keys entered")).toBeVisible();
  await enter(page, "Unseal key", emergency.data.keys[1]);
  await expect(heading(page, "Log in")).toBeVisible();
});

test("unseal keys migrate a node to another seal @slow", async ({ page, servers }) => {
  const [node] = await servers.cluster(1);
  await node.kill();
  const seal = `\nseal "static" {\ncurrent_key_id = "one"\ncurrent_key = "${"ab".repeat(32)}"\n}\n`;
  writeFileSync(join(servers.folder, `${node.name}.hcl`), seal, { flag: "a" });
  await node.start();
  await page.goto(`${node.address}/ui/`);
  await expect(page.getByText("strongroom operator unseal -migrate")).toBeVisible();
  await enter(page, "Current key", node.keys[0]);
  await expect(heading(page, "Log in")).toBeVisible();
  await expect.poll(() => node.call("GET", "sys/seal-status")).toMatchObject({ type: "static", migration: false });
});
