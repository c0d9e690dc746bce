// A single secret: its values, the editor, conflicts, versions, metadata, rights, and faults during an edit.

import { expect, inspect, open, openByLogin, test } from "./support";

const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const link = (scope, name) => scope.getByRole("link", { name, exact: true });
const field = (scope, name) => scope.getByLabel(name, { exact: true });
const items = (page, name) => page.getByRole("list", { name }).getByRole("listitem");
const heading = (page, name) => page.getByRole("heading", { name });
const confirm = (page, verb) => button(page.getByRole("dialog"), verb).click();
const put = (server, path, data) => server.write(`secret/data/${path}`, { data });
const get = async (server, path) => (await server.read(`secret/data/${path}`)).data;
const visit = (page, server, target) => page.goto(`${server.address}/ui/#/secrets/${target}`);

async function reviewAndSave(page) {
  await button(page, "Review changes").click();
  await button(page, "Save").click();
}

async function addKey(page, key, value) {
  await button(page, "Add key").click();
  await expect(page.getByPlaceholder("Key", { exact: true }).last()).toBeFocused();
  await page.keyboard.type(key);
  await field(page, `Value of ${key}`).last().fill(value);
}

/** Passes the page's next request with this method and path to `handle`. */
async function onNext(page, method, path, handle) {
  let isUsed = false;
  await page.route(`**/v1/${path}`, (route) => {
    if (isUsed || route.request().method() !== method) return route.fallback();
    isUsed = true;
    return handle(route);
  });
}

test("an edit with a conflict keeps the changes of both writers", async ({ page, servers }) => {
  const server = await servers.dev();
  const first = { host: "db-1.internal", password: "first-secret", port: 5432, user: "shop" };
  await put(server, "shop/database", first);
  await open(page, server, "secrets/secret/shop/database");
  await button(page, "Copy password").click();
  await expect.poll(() => page.evaluate(() => navigator.clipboard.readText())).toBe("first-secret");
  await button(page, "Show host").click();
  await expect(page.getByText("db-1.internal")).toBeVisible();
  expect(await page.content()).not.toContain("first-secret");
  await inspect(page, "secret-values");

  await link(page, "Edit").click();
  await expect(field(page, "Value of password")).toHaveValue("");
  await field(page, "Value of password").fill("my-secret");
  await field(page, "Value of host").fill("db-2.internal");
  await addKey(page, "user", "twice");
  await button(page, "Review changes").click();
  await expect(page.getByText("This key occurs twice.")).toBeVisible();
  await expect(field(page, "Key 5")).toBeFocused();
  await inspect(page, "secret-edit");
  await field(page, "Key 5").fill("pool");
  await button(page, "Review changes").click();
  await expect(items(page, "Your changes")).toHaveText(["host changed", "password changed", "pool added"]);
  await expect(page.getByRole("dialog")).not.toContainText("first-secret");

  // The other write comes after the page's own comparison, so only check-and-set can notice it.
  await onNext(page, "POST", "secret/data/shop/database", async (route) => {
    await put(server, "shop/database", { host: "db-3.internal", password: "their-secret", port: "5432", tls: true });
    await route.continue();
  });
  await button(page, "Save").click();
  const theirs = ["host changed", "password changed", "port number to string", "user removed", "tls added"];
  await expect(items(page, "Their changes")).toHaveText(theirs);
  await button(items(page, "Changed by both"), "Show the difference in password").click();
  await expect(page.locator(".diff-line")).toHaveText([/their-secret$/, /my-secret$/]);
  await field(page, "Value to keep for host").selectOption("theirs");
  await field(page, "Value to keep for password").selectOption("both");
  await inspect(page, "secret-conflict");
  await button(page, "Merge and review").click();
  await button(page, "Save").click();
  await expect(heading(page, "Version 3")).toBeVisible();
  expect(await get(server, "shop/database")).toEqual({
    host: "db-3.internal",
    password: "their-secret",
    password_mine: "my-secret",
    pool: "twice",
    port: "5432",
    tls: true,
  });

  await test.step("a write whose answer is lost is stored once", async () => {
    await link(page, "Edit").click();
    await field(page, "Value of pool").fill("20");
    await onNext(page, "POST", "secret/data/shop/database", (route) => route.abort());
    await reviewAndSave(page);
    await expect(page.getByText("It is not known whether the secret was saved.")).toBeVisible();
    await onNext(page, "POST", "secret/data/shop/database", (route) => route.fetch().then(() => route.abort()));
    await button(page, "Save").click();
    await expect(heading(page, "Version 4")).toBeVisible();
    expect((await server.read("secret/metadata/shop/database")).current_version).toBe(4);
  });

  await test.step("KV 1 compares before it writes", async () => {
    await server.write("sys/mounts/old", { type: "kv" });
    await server.write("old/app", { a: "1", path: "2" });
    await open(page, server, "secrets/old/app?edit=1");
    await field(page, "Value of a").fill("mine");
    await server.write("old/app", { a: "1", path: "theirs" });
    await button(page, "Review changes").click();
    await expect(page.getByText("no check-and-set")).toBeVisible();
    await button(page, "Save").click();
    await button(page, "Merge and review").click();
    await button(page, "Save").click();
    await expect(link(page, "Edit")).toBeVisible();
    expect(await server.read("old/app")).toEqual({ a: "mine", path: "theirs" });
  });
});

test("unusual names and values stay exactly what they are", async ({ page, servers }) => {
  const server = await servers.dev();
  const name = `<b>"it's" 100% #1? שלום`;
  const path = `secret/data/${encodeURIComponent(name)}`;
  const html = `<img src=x onerror="alert('x')">`;
  const members = [
    `"__proto__":{"list":[1.10,null,-0]}`,
    `${JSON.stringify(html)}:${JSON.stringify(html)}`,
    `"crlf":"one\\r\\ntwo\\r\\n"`,
    `"large":"${"x".repeat(1_000_000)}"`,
    `"long":12345678901234567890123`,
    `"mixed":"a\\rb\\nc\\u0000"`,
    `"مفتاح":" \u202eשלום "`,
  ];
  const stored = async () => {
    const answer = await fetch(`${server.address}/v1/${path}`, { headers: { "X-Vault-Token": server.token } });
    // The server escapes these characters, as Go does.
    return (await answer.text()).replaceAll("\\u003c", "<").replaceAll("\\u003e", ">");
  };
  const lost = (text, wanted) => wanted.filter((member) => !text.includes(member)).map((it) => it.slice(0, 60));
  await server.write(path, `{"data":{${members}}}`);
  await open(page, server, `secrets/secret/${encodeURIComponent(name)}`);
  await expect(page.getByRole("heading", { level: 1 })).toHaveText(name);
  for (const key of [html, "long", "large", "مفتاح"]) await button(page, `Show ${key}`).click();
  await expect(page.getByText(html, { exact: true })).toHaveCount(2);
  await expect(page.getByText("12345678901234567890123")).toBeVisible();
  await expect(button(page, "Show all 1,000,000 characters")).toBeVisible();
  await inspect(page, "secret-unusual");

  await link(page, "Edit").click();
  await button(page, "Show crlf").click();
  await field(page, "Value of crlf").press("Control+End");
  await page.keyboard.type("3\n");
  await reviewAndSave(page);
  await expect(heading(page, "Version 2")).toBeVisible();
  members[2] = `"crlf":"one\\r\\ntwo\\r\\n3\\r\\n"`;
  expect(lost(await stored(), members)).toEqual([]);

  await link(page, "Edit").click();
  await button(page, "Remove large").click();
  await button(page, "Show all as JSON").click();
  const json = await field(page, "JSON").inputValue();
  for (const [text, message] of [
    ['{\n  "a": {"b": 1,\n  "\\u0062": 2}}', 'Line 3, column 3: The key "b" occurs twice.'],
    ['{"a": secret}', "Line 1, column 7: Expected a value."],
    ["[]", "A secret is an object"],
  ]) {
    await field(page, "JSON").fill(text);
    await button(page, "Edit as fields").click();
    await expect(page.getByText(message)).toBeVisible();
  }
  await field(page, "JSON").fill(json.replace("890123,", "890124,"));
  await button(page, "Edit as fields").click();
  await button(page, "Review changes").click();
  await expect(items(page, "Your changes")).toHaveText(["large removed", "long changed"]);
  await button(page, "Save").click();
  await expect(heading(page, "Version 3")).toBeVisible();
  members.splice(3, 2, `"long":12345678901234567890124`);
  expect(lost(await stored(), members)).toEqual([]);
});

test("versions are compared, rolled back, deleted and destroyed, and metadata is edited", async ({ page, servers }) => {
  const server = await servers.dev();
  await put(server, "taken", { a: "1" });
  await open(page, server, "secrets/secret/?new=1");
  await field(page, "Name").fill("taken");
  await field(page, "Key 1").fill("config");
  await field(page, "Value of config").fill("level = info\nworkers = 4");
  await button(page, "Create secret").click();
  await expect(page.getByText("A secret with this name already exists.")).toBeVisible();
  await field(page, "Name").fill("app");
  await button(page, "Create secret").click();
  await expect(heading(page, "Version 1")).toBeVisible();
  await put(server, "app", { config: "level = info\nworkers = 8" });
  await put(server, "app", { config: "level = debug\nworkers = 8", token: "t" });
  await page.reload();

  await link(page, "Compare").click();
  await field(page, "From").selectOption("1");
  await expect(page).toHaveURL(/from=1&to=3/);
  await expect(items(page, "Differences")).toHaveText(["config changed", "token added"]);
  await field(page, "To").selectOption("2");
  await expect(items(page, "Differences")).toHaveText(["config changed"]);
  await button(page, "Show the difference in config").click();
  await expect(page.locator(".diff-line")).toHaveText(["level = info", /removed: workers = 4/, /added: workers = 8/]);

  await link(page, "Versions").click();
  await button(page, "Roll back to version 1").click();
  await expect(items(page, "Changes")).toHaveText(["config changed", "token removed"]);
  await confirm(page, "Roll back");
  await expect(heading(page, "Version 4")).toBeVisible();
  expect(await get(server, "app")).toEqual({ config: "level = info\nworkers = 4" });
  await button(page, "Delete").click();
  await confirm(page, "Delete");
  await button(page, "Undelete version 4").click();
  await confirm(page, "Undelete");
  await expect(button(page, "Show config")).toBeVisible();
  await link(page, "Versions").click();
  await button(page, "Delete version 3").click();
  await confirm(page, "Delete");
  await button(page, "Destroy version 2").click();
  await field(page, "Type the name to confirm").fill("app");
  await confirm(page, "Destroy");
  await expect(page.locator("tbody .badge")).toHaveText(["current", "deleted", "destroyed"]);
  await inspect(page, "secret-versions");

  await link(page, "Metadata").click();
  await link(page, "Edit metadata").click();
  await field(page, "Key 1").fill("owner");
  await field(page, "Value of owner").fill("shop");
  await field(page, "Versions to keep").fill("5");
  await server.write("secret/metadata/app", { custom_metadata: { tier: "gold" }, cas_required: true });
  await button(page, "Save metadata").click();
  await expect(page.getByText("The metadata has changed since you opened it")).toBeVisible();
  await inspect(page, "secret-metadata-edit");
  await button(page, "Save metadata").click();
  await expect(link(page, "Edit metadata")).toBeVisible();
  const custom_metadata = { owner: "shop", tier: "gold" };
  expect(await server.read("secret/metadata/app")).toMatchObject({
    custom_metadata,
    max_versions: 5,
    cas_required: true,
  });

  await button(page, "Delete").click();
  await field(page, "Destroy all versions and the metadata").check();
  await field(page, "Type the name to confirm").fill("app");
  await confirm(page, "Delete");
  await expect(link(page, "taken")).toBeVisible();
  await expect(server.read("secret/metadata/app")).rejects.toThrow("404");
});

test("a token gets only the actions that it may take", async ({ page, servers }) => {
  const server = await servers.dev();
  for (const path of ["read", "read", "write", "patch"]) await put(server, path, { a: "1", b: "2" });
  const rule = (path, ...capabilities) => `path "secret/${path}" { capabilities = ${JSON.stringify(capabilities)} }\n`;
  const rules = [rule("data/read", "read"), rule("metadata/read", "read"), rule("data/write", "update")];
  const token = await server.tokenWith(rules.join("") + rule("data/patch", "read", "patch"));
  await open(page, server, "secrets/secret/read", token);
  // "Share" appears when the capabilities are known.
  await expect(button(page, "Share")).toBeVisible();
  await expect(page.locator(".page-head .button")).toHaveText(["Copy to…"]);
  await link(page, "Versions").click();
  await expect(link(page, "Version 1")).toBeVisible();
  await expect(page.getByRole("table").getByRole("button")).toHaveCount(0);

  await visit(page, server, "secret/write");
  await expect(page.getByText("Your token cannot read the values")).toBeVisible();
  await link(page, "Write values").click();
  await expect(page.getByText("Saving replaces all its keys")).toBeVisible();
  await field(page, "Key 1").fill("c");
  await button(page, "Review changes").click();
  await expect(button(page, "Save")).toBeDisabled();
  await field(page, "Current version").press("Enter");
  expect(await get(server, "write")).toEqual({ a: "1", b: "2" });
  await field(page, "Remove the keys that I cannot see").check();
  await button(page, "Save").click();
  await expect(link(page, "Write values")).toBeVisible();
  expect(await get(server, "write")).toEqual({ c: "" });

  await visit(page, server, "secret/patch");
  await expect(button(page, "Show a")).toBeVisible();
  await expect(link(page, "Metadata")).toHaveCount(0);
  await link(page, "Edit").click();
  await button(page, "Remove a").click();
  await reviewAndSave(page);
  await expect(heading(page, "Version 2")).toBeVisible();
  expect(await get(server, "patch")).toEqual({ b: "2" });

  await visit(page, server, "cubbyhole/note");
  await expect(page.getByText("No values at this path")).toBeVisible();
  await link(page, "Write values").click();
  await field(page, "Key 1").fill("mine");
  await reviewAndSave(page);
  await expect(button(page, "Show mine")).toBeVisible();
  await button(page, "Delete").click();
  await field(page, "Type the name to confirm").fill("note");
  await confirm(page, "Delete");
  await expect(page).toHaveURL(/cubbyhole\/$/);
  await expect(server.call("GET", "cubbyhole/note", undefined, { "X-Vault-Token": token })).rejects.toThrow("404");
});

test("an expired token and a seal lose no typed text", async ({ page, servers }) => {
  const server = await servers.dev();
  await put(server, "app", { password: "old" });
  const newToken = () => server.tokenOf("ada", 'path "secret/*" { capabilities = ["read", "update"] }');
  const token = await newToken();
  await openByLogin(page, server, "secrets/secret/app?edit=1", token);
  await field(page, "Value of password").fill("typed before");
  await button(page, "Review changes").click();
  const revoke = () => server.write("auth/token/revoke", { token });
  await onNext(page, "GET", "secret/data/app", (route) => revoke().then(() => route.continue()));
  await button(page, "Save").click();
  const login = page.getByRole("dialog", { name: "Log in again" });
  await login.locator("input[type=password]").fill(await newToken());
  await button(login, "Log in").click();
  await expect(login).toBeHidden();
  await expect(page.getByRole("dialog")).toContainText("The token had expired");
  await button(page, "Back to editing").click();
  await addKey(page, "later", "typed between");

  await button(page, "Review changes").click();
  await onNext(page, "POST", "secret/data/app", (route) => server.write("sys/seal").then(() => route.continue()));
  await button(page, "Save").click();
  const unseal = page.getByRole("dialog", { name: "Unseal" });
  await unseal.locator("input[type=password]").fill(server.keys[0]);
  await button(unseal, "Unseal").click();
  await expect(unseal).toBeHidden();
  await server.untilHealth(200);
  await expect(field(page, "Value of later")).toHaveValue("typed between");
  await button(page, "Save").click();
  await expect(heading(page, "Version 2")).toBeVisible();
  expect(await get(server, "app")).toEqual({ password: "typed before", later: "typed between" });
});

test("a failover loses no typed text", { tag: "@slow" }, async ({ page, servers }) => {
  const [active, standby] = await servers.cluster();
  await active.write("sys/mounts/secret", { type: "kv", options: { version: "2" } });
  await put(active, "app", { password: "old" });
  await open(page, standby, "secrets/secret/app?edit=1");
  await field(page, "Value of password").fill("typed before");
  await button(page, "Review changes").click();
  await onNext(page, "POST", "secret/data/app", (route) => active.kill().then(() => route.continue()));
  // The standby holds the write for the new active node, or reports an error. Then the user saves again.
  await expect(async () => {
    if (await button(page, "Save").isVisible()) await button(page, "Save").click({ timeout: 2000 });
    await expect(heading(page, "Version 2")).toBeVisible({ timeout: 2000 });
  }).toPass({ timeout: 120_000 });
  expect(await active.health()).toBe(0);
  expect(await standby.read("secret/data/app")).toMatchObject({
    data: { password: "typed before" },
    metadata: { version: 2 },
  });
});

test("the remaining states of a secret are accessible and fit a phone", { tag: "@slow" }, async ({ page, servers }) => {
  const server = await servers.dev();
  await put(server, "app", { config: "level = info\nworkers = 4", port: 80 });
  await put(server, "app", { config: "level = info\nworkers = 8", port: "80" });
  await server.write("secret/metadata/app", { custom_metadata: { owner: "shop" }, max_versions: 5 });
  await open(page, server, "secrets/secret/app?tab=compare");
  for (const key of ["config", "port"]) await button(page, `Show the difference in ${key}`).click();
  await inspect(page, "secret-compare");
  await link(page, "Metadata").click();
  await expect(link(page, "Edit metadata")).toBeVisible();
  await inspect(page, "secret-metadata");
  await link(page, "Edit").click();
  await button(page, "Show all as JSON").click();
  await inspect(page, "secret-json");
  await server.call("DELETE", "secret/data/app");
  for (const [target, text, name] of [
    ["secret/app", "This version is deleted", "secret-deleted"],
    ["secret/nothing", "or write the first values", "secret-values-empty"],
    ["secret/?new=1", "A slash creates a folder", "secret-new"],
  ]) {
    await visit(page, server, target);
    await expect(page.getByText(text)).toBeVisible();
    await inspect(page, name);
  }

  await put(server, "many", Object.fromEntries(Array.from({ length: 5000 }, (_, n) => [`key-${n}`, `${n}`])));
  await visit(page, server, "secret/many?edit=1");
  await expect(page.getByText("4,950 more keys")).toBeVisible();
  await field(page, "Filter keys").fill("key-4999");
  await field(page, "Value of key-4999").fill("last");
  await reviewAndSave(page);
  await expect(page.getByText("1–50 of 5,000")).toBeVisible();
  expect(await get(server, "many")).toMatchObject({ "key-0": "0", "key-4999": "last" });
});
