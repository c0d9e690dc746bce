// The import of `.env` files, and sharing by one-time links.

import { execFileSync } from "node:child_process";
import { expect, inspect, open, test } from "./support";
import { PROGRAM } from "./support/server";

const button = (page, name) => page.getByRole("button", { name, exact: true });
const choose = (page, buffer) =>
  page.getByLabel("File").setInputFiles({ name: ".env", mimeType: "text/plain", buffer });

/** Each form of the grammar. */
const FILE = String.raw`# comment

export A=1
  B = two words  # why
C=a#b
D=
E= # none
F='$x \n'
G="a\n\"b\" \$c \d \
e" # note
H="one
# two";
export A
declare -x K=C:\new
export=m
N='it'\''s'
__proto__=<img src=x>
שלום=😀
LONG='[123456789012345678901234567890.10]' # type: json
A=$(id)
P=${"`cat key.txt`"}
Q=db://app:$PASS@db`;

async function storedText(server, path) {
  const answer = await fetch(`${server.address}/v1/${path}`, { headers: { "X-Vault-Token": server.token } });
  return /"data":(.*),"wrap_info"/.exec(await answer.text())[1];
}

test("the import reads a file as the command line does", { tag: "@slow" }, async ({ page, servers }) => {
  const server = await servers.dev();
  await server.write("sys/mounts/kv", { type: "kv" });
  const env = { VAULT_ADDR: server.address, VAULT_TOKEN: server.token, HOME: server.folder };
  execFileSync(PROGRAM, ["kv", "import", "-type=env", "kv/cli", "-"], { env, input: FILE, stdio: "pipe" });
  const windows = `\ufeff${FILE.replaceAll("\n", "\r\n")}`;

  await open(page, server, "secrets/kv/?import=1");
  await page.getByLabel("Secret name").fill("100% <b>");
  await page.getByLabel("Or paste the contents").fill("A='1\n2'\nhunter2");
  await button(page, "Preview").click();
  await expect(page.getByRole("alert")).toContainText("Line 3: expected NAME=value");
  await inspect(page, "secrets-import");
  await choose(page, Buffer.from("A=1\nB=\xe4", "latin1"));
  await button(page, "Preview").click();
  await expect(page.getByRole("alert")).toContainText("Line 2 is not valid UTF-8");
  await button(page, "Choose another").click();
  await choose(page, Buffer.from(windows, "utf16le"));
  await button(page, "Preview").click();
  await expect(page.getByText("Line 20: A is set again")).toBeVisible();
  await expect(page.getByText(/is stored as it is written/)).toHaveText([/20: A/, /21: P/, /22: Q/]);
  await button(page, "Import").click();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("100% <b>");
  const stored = await storedText(server, "kv/100%25%20%3Cb%3E");
  expect(stored).toContain("123456789012345678901234567890.10");
  expect(Object.entries(JSON.parse(stored)).sort()).toEqual(Object.entries(await server.read("kv/cli")).sort());

  await open(page, server, "secrets/kv/cli?import=1");
  await choose(page, Buffer.from(windows));
  await button(page, "Preview").click();
  await expect(page.getByText("The secret already has these values")).toBeVisible();
  await expect(button(page, "Import")).toBeDisabled();
});

test("the import shows its changes, and does not overwrite a concurrent write", async ({ page, servers }) => {
  const server = await servers.dev();
  const before = { DB_HOST: "db.internal", DB_PASSWORD: "old", LOG_LEVEL: "info" };
  await server.write("secret/data/shop/prod", { data: before });
  await open(page, server, "secrets/secret/shop/prod?import=1");
  await page.getByLabel("Or paste the contents").fill("DB_HOST=db.internal\nDB_PASSWORD=hunter2\nCACHE_URL=$(cache)");
  await button(page, "Preview").click();
  await page.getByLabel("The secret exists").selectOption("replace");
  const changes = page.getByRole("table", { name: "Changes" }).locator("tbody tr");
  await expect(changes).toHaveText([/LOG_LEVELRemoved/, /DB_HOSTUnchanged/, /DB_PASSWORDChanged/, /CACHE_URLAdded/]);
  expect(await page.content()).not.toContain("hunter2");
  await inspect(page, "secrets-import-preview");

  await page.getByLabel("The secret exists").selectOption("merge");
  // The other write arrives after the page's last read, so only check-and-set can notice it.
  let hasInterfered = false;
  await page.route("**/v1/secret/data/shop/prod", async (route) => {
    if (route.request().method() === "POST" && !hasInterfered) {
      hasInterfered = true;
      await server.write("secret/data/shop/prod", { data: { ...before, OTHER: "kept" } });
    }
    await route.continue();
  });
  await button(page, "Import").click();
  await expect(page.getByRole("alert")).toContainText("nothing was written");
  await button(page, "Import").click();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("prod");
  const { data, metadata } = await server.read("secret/data/shop/prod");
  expect(data).toEqual({ ...before, DB_PASSWORD: "hunter2", CACHE_URL: "$(cache)", OTHER: "kept" });
  expect(metadata.version).toBe(3);
});

test("the import handles deleted secrets, tokens that only write, and KV version 1", { tag: "@slow" }, async ({
  page,
  servers,
}) => {
  const server = await servers.dev();
  const preview = async (path, text, token) => {
    await open(page, server, `secrets/${path}?import=1`, token);
    await choose(page, Buffer.from(text));
    await button(page, "Preview").click();
    await expect(page.getByRole("table", { name: "Changes" })).toBeVisible();
  };
  const finish = async () => {
    await button(page, "Import").click();
    await expect(page.getByRole("heading", { level: 1 })).toHaveText("app");
  };
  await server.write("secret/data/app", { data: { OLD: "0" } });
  await preview("secret/app", "A=1");
  await server.call("DELETE", "secret/data/app");
  await button(page, "Import").click();
  await expect(page.getByRole("alert")).toContainText("nothing was written");
  await finish();
  expect((await server.read("secret/data/app")).data).toEqual({ A: "1" });

  await preview(
    "secret/app",
    "B=2",
    await server.tokenWith('path "secret/data/*" { capabilities = ["create", "update"] }'),
  );
  await button(page, "Import").click();
  await expect(page.getByRole("alert")).toContainText("check-and-set");
  await page.getByLabel("Replace the secret if it exists").check();
  await finish();
  expect((await server.read("secret/data/app")).data).toEqual({ B: "2" });

  await server.write("sys/mounts/kv", { type: "kv" });
  await preview("kv/app", "C=3");
  await server.write("kv/app", { OTHER: "kept" });
  await button(page, "Import").click();
  await expect(page.getByRole("alert")).toContainText("nothing was written");
  await finish();
  expect(await server.read("kv/app")).toEqual({ C: "3", OTHER: "kept" });
});

test("a shared link opens once, after a click, and leaves no token in an address", async ({
  page,
  context,
  servers,
}) => {
  const server = await servers.dev();
  const brief = (await server.call("POST", "sys/wrapping/wrap", { a: "1" }, { "X-Vault-Wrap-TTL": "1s" })).wrap_info;
  await server.write("sys/namespaces/team");
  await server.write("team/sys/mounts/kv", { type: "kv" });
  await server.write(
    "team/kv/db",
    '{"__proto__":"<b>x</b>","id":12345678901234567890,"password":"hunter2","private":"no"}',
  );
  await open(page, server, "secrets/kv/db?ns=team");
  await page.getByRole("button", { name: /^Share/ }).click();
  await page.getByRole("checkbox", { name: "private" }).uncheck();
  await inspect(page, "secrets-share");
  await button(page, "Create link").click();
  const url = await page.locator(".share-link bdi").innerText();
  await inspect(page, "secrets-share-link");
  const token = /#\/unwrap\/([^?]+)/.exec(url)[1];

  const guest = await context.newPage();
  const addresses = [];
  guest.on("request", (request) => addresses.push(request.url().split("#")[0]));
  await guest.goto(url);
  await expect(button(guest, "Open the secret")).toBeVisible();
  const history = await guest.evaluate(() => window.navigation.entries().map((entry) => entry.url));
  expect(history).toEqual([`${server.address}/ui/#/unwrap?ns=team`]);
  await inspect(guest, "secrets-unwrap");
  await guest.reload();
  await expect(guest.getByText("Open the link again")).toBeVisible();
  await guest.goto(url);
  await button(guest, "Open the secret").click();
  await button(guest, "Show __proto__").click();
  await button(guest, "Show id").click();
  await expect(guest.getByRole("main")).toContainText(/<b>x<\/b>.*12345678901234567890/s);
  expect(await guest.content()).not.toMatch(/hunter2|private/);
  await inspect(guest, "secrets-unwrap-values");
  expect([...addresses, guest.url()].join()).not.toContain(token);

  await guest.reload();
  await guest.goto(url);
  await expect(guest.getByText("This link no longer works")).toBeVisible();
  await inspect(guest, "secrets-unwrap-used");

  await expect.poll(() => server.write("sys/wrapping/lookup", { token: brief.token }).catch(String)).toMatch(/: 400/);
  await page.goto(`${server.address}/ui/#/unwrap/${brief.token}`);
  await expect(page.getByText("This link no longer works")).toBeVisible();
});
