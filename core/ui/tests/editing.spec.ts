// Picked policies, the checks of the policy editor, folders side by side, and text that is typed during a save.

import { expect, inspect, open, test } from "./support";
import { shoot } from "./support/access";
import { controls, openAsAdmin } from "./support/tasks";

/** Runs `meanwhile` while the next write to a path is on its way. */
async function duringSave(page, path, meanwhile) {
  let isDone = false;
  await page.route(`**/v1/${path}`, async (route) => {
    if (!isDone && route.request().method() !== "GET") {
      isDone = true;
      await meanwhile();
    }
    await route.fallback();
  });
}

test("policies are picked, and the editor checks before the review", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, press, field, heading, visit } = controls(page);
  const rule = 'path "secret/data/app/*" {\n  capabilities = ["read"]\n}\n';
  for (const name of ["a", "b", "reader"]) await server.write(`sys/policies/acl/${name}`, { policy: rule });
  await server.write("sys/auth/approle", { type: "approle" });
  await openAsAdmin(page, server, "auth/approle/role?new=1");
  await field("Name").fill("web");
  await press("Pick reader");
  await shoot(page, "policies-picked");
  await field("Token policies").fill("a, b");
  await press("Create");
  await heading("web");
  expect((await server.read("auth/approle/role/web")).token_policies.sort()).toEqual(["a", "b", "reader"]);

  await visit("policies/edit/reader");
  for (const [from, to, message] of [
    ['"read"', '"raed"', 'Line 2: "raed" is not a valid capability'],
    ['"read"', '"read" "list"', "Line 2: A comma is missing"],
    ["]", "", "Line 3: A ] is missing"],
    ["}", "", "Line 1: This { is never closed"],
    ['*"', "*", "Line 1: The closing quote is missing"],
    ["capabilities", "rights", "Line 2: Unknown rule setting: rights"],
  ]) {
    await field("Rules").fill(rule.replace(from, to));
    await press("Review changes");
    await expect(main.getByRole("alert")).toContainText(message);
  }
  const unusual = `# A "comment {\npath "secret/*" { capabilities = ["deny"] }\npath "secret/+/x" { policy = "read" }
path "secret/metadata/{{identity.entity.id}}/*" {\n  capabilities = ["list",]\n  allowed_parameters = { any = ["[x"] }\n}\n`;
  await field("Rules").fill(unusual + rule.replace("data/", ""));
  await expect(main.locator(".notice.warning")).toHaveText([/Line 8 matches no secret/]);
  await expect(main.locator(".policy-power")).toHaveText('"deny"');
  await inspect(page, "policies-editor");
  await press("Insert data/ in line 8");
  await press("Review changes");
  await press("Save policy");
  await heading("reader");
  expect((await server.read("sys/policies/acl/reader")).policy).toBe(unusual + rule);
});

test("two folders are compared key by key", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, follow, press, field } = controls(page);
  const secrets = {
    "staging/db": { host: "stage-db", port: 5432, debug: "on" },
    "production/db": { host: "prod-db", port: 5432 },
    "production/mail/smtp": { password: "hunter2" },
  };
  for (const [path, data] of Object.entries(secrets)) await server.write(`secret/data/${path}`, { data });
  await openAsAdmin(page, server, "secrets/secret/staging/");
  await follow("Compare");
  await field("Other folder").fill("secret/production");
  await press("Compare");
  const rows = main.locator("tbody tr");
  await expect(rows).toHaveText([/db debugMissing.*Add$/, /db hostDifferent/, /mail\/smtp passwordMissingAdd/]);
  expect(await page.content()).not.toContain("prod-db");
  await press("Show host of secret/production/db");
  await expect(rows.nth(1)).toContainText("prod-db");
  await field("Show equal keys").check();
  await expect(rows.nth(2)).toContainText("db portSame");
  await inspect(page, "secrets-side-by-side");

  const rules = `path "secret/*" { capabilities = ["read", "list"] }
    path "secret/data/production/db" { capabilities = ["deny"] }`;
  await open(page, server, "secrets/secret/staging/?compare=1&with=secret/production/", await server.tokenWith(rules));
  await expect(rows.locator(".badge")).toHaveText([
    "Not readable",
    "Not readable",
    "Not readable",
    "number",
    "Missing",
  ]);
});

test("text that is typed during a save stays, and the next save stores it", async ({ page, servers }) => {
  const server = await servers.dev();
  const { press, field, visit } = controls(page);
  await server.write("sys/auth/userpass", { type: "userpass" });
  await open(page, server, "secrets");
  const policy = 'path "a" { capabilities = ["read"] }';
  // Each form has its page, its first values, its two buttons, the path of its write, and the late text.
  const forms = [
    [
      "secrets/secret/?new=1",
      { Name: "app", "Key 1": "a" },
      "Create secret",
      "Save secret",
      "secret/data/app",
      "Key 1",
      "late",
    ],
    [
      "secrets/secret/app?tab=metadata&edit=1",
      { "Key 1": "a", "Value of a": "b" },
      "Save metadata",
      "Save metadata",
      "secret/metadata/app",
      "Key 1",
      "late",
    ],
    ["policies/new", { Name: "p" }, "Create policy", "Save policy", "sys/policies/acl/p", "Rules", `${policy} # late`],
    [
      "auth/userpass/users?new=1",
      { Name: "ann", Password: "x" },
      "Create",
      "Save",
      "auth/userpass/users/ann",
      "Token TTL",
      "4321",
    ],
    [
      "auth/userpass/users/ann?edit=1",
      { "Token TTL": "1" },
      "Save",
      "Save",
      "auth/userpass/users/ann",
      "Token TTL",
      "4321",
    ],
    ["auth/userpass/?tune=1", { Description: "a" }, "Save", "Save", "sys/auth/userpass/tune", "Description", "late"],
    ["entities/new", { Name: "e" }, "Create entity", "Save entity", "identity/entity", "Name", "late"],
  ];
  for (const [target, values, first, second, path, label, late] of forms) {
    await visit(target);
    for (const [name, value] of Object.entries(values)) await field(name).fill(value);
    await duringSave(page, path, () => field(label).fill(late));
    await press(first);
    await expect(page.getByRole("status"), target).toContainText("is not saved yet");
    await expect(field(label)).toHaveValue(late);
    await expect(page.locator('[aria-busy="true"]')).toHaveCount(0);
    await press(second);
    await expect(page, target).not.toHaveURL(`${server.address}/ui/#/${target}`);
    const stored = await server.read(path === "identity/entity" ? "identity/entity/name/late" : path);
    expect(JSON.stringify(stored), target).toContain(late.slice(-4));
  }
});

test("the editor keeps the keys that its user cannot read", async ({ page, servers }) => {
  const server = await servers.dev();
  const button = (name) => page.getByRole("button", { name, exact: true });
  const field = (name) => page.getByLabel(name, { exact: true });
  await server.write("secret/data/app", { data: { a: "1" } });
  const token = await server.tokenWith('path "secret/data/app" { capabilities = ["update", "patch"] }');
  await open(page, server, "secrets/secret/app?edit=1", token);
  await field("Key 1").fill("b");

  await field("Keep the other keys").uncheck();
  await button("Review changes").click();
  await expect(button("Save")).toBeDisabled();
  await button("Back to editing").click();

  await field("Keep the other keys").check();
  await button("Review changes").click();
  await button("Save").click();
  await expect(page.getByRole("link", { name: "Write values", exact: true })).toBeVisible();
  expect((await server.read("secret/data/app")).data).toEqual({ a: "1", b: "" });
});
