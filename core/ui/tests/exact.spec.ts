// The screen shows exactly what is stored: lists, hidden characters, types, existing names, and the server's reasons.

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, inspect, open, test } from "./support";
import { button, shoot } from "./support/access";
import { PROGRAM } from "./support/server";
import { controls } from "./support/tasks";

test("a list is saved as it is shown, and untouched entries stay", async ({ page, servers }) => {
  const server = await servers.dev();
  const { press, field, fact, follow, visit, command } = controls(page);
  await server.write("sys/mounts/pki", { type: "pki" });
  await server.write("pki/roles/web", { organization: ["Acme, Inc."], allowed_domains: ["a.test"] });
  const before = await server.read("pki/roles/web");

  await open(page, server, "engines/pki/roles/web");
  await expect(fact("Organization")).toHaveText('"Acme, Inc."');
  await follow("Edit");
  await expect(button(page, "Save")).toBeDisabled();
  await field("Organization").pressSequentially('"Acme, Inc.", "B, ""C""", D E');
  await expect(field("Organization")).toHaveAccessibleDescription(/only commas separate entries/);
  await page.evaluate(() => navigator.clipboard.writeText("b.test\r\nc.test\n"));
  await field("Allowed domains").press("ControlOrMeta+v");
  await press("Remove b.test");
  await inspect(page, "list-input");
  await press("Save");
  // The server warns that the mount has no issuer.
  await follow("Continue");

  await expect(fact("Organization")).toHaveText('"Acme, Inc.", "B, ""C""", D E');
  await shoot(page, "list-view");
  expect(await server.read("pki/roles/web")).toEqual({
    ...before,
    organization: ["Acme, Inc.", 'B, "C"', "D E"],
    allowed_domains: ["a.test", "c.test"],
  });

  // The SSH engine stores a list in one string.
  await server.write("sys/mounts/ssh", { type: "ssh" });
  await server.write("ssh/roles/web", { key_type: "ca", allow_user_certificates: true, allowed_users: "a,b" });
  await visit("engines/ssh/roles/web?edit=1");
  await page.reload();
  await field("Allowed users").fill('"c,d"');
  await press("Save");
  await expect(page.getByText("cannot contain a comma")).toBeVisible();
  await field("Allowed users").fill("c, d");
  await expect(command).toContainText("allowed_users=a,b,c,d");
  await press("Save");
  await expect(fact("Allowed users").locator(".entry")).toHaveText(["a", "b", "c", "d"]);
});

test("hidden characters and types are visible, and are copied and saved unchanged", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, press, field, fact, heading, visit } = controls(page);
  const data = '{"big":12345678901234567890,"crlf":"a\\r\\nb","empty":"","text":"1","token ":" a\\u00a0b\\u202ecd\\n"}';
  await server.write("secret/data/api%20", `{"data":${data}}`);
  await server.write("sys/auth/jwt", { type: "jwt" });
  await server.write("auth/jwt/role/web", {
    role_type: "jwt",
    user_claim: "sub",
    bound_claims: { flag: true, id: 1, text: "1", word: "Yes / No " },
  });
  const row = (name) => main.getByRole("row").filter({ has: page.getByRole("cell", { name, exact: true }) });

  await open(page, server, "secrets/secret/api%20");
  await heading("api␣");
  const findings = "starts with whitespace, has an invisible character and ends with a line break";
  await expect(main.locator("td .badge")).toHaveText(["number", "has Windows line breaks", "empty", findings]);
  await press("Show crlf");
  await expect(row("crlf").getByRole("cell").last()).toHaveAccessibleName(/a\s*\\r\s*b/);
  await press("Show big");
  await expect(row("big")).toContainText("12345678901234567890");
  await press("Show token␣");
  await expect(row("token␣").getByRole("cell").last()).toHaveAccessibleName(/␣\s*a\s*\\u00a0\s*b\s*\\u202e.*↵/);
  await press("Copy token␣");
  expect(await page.evaluate(() => navigator.clipboard.readText())).toBe(" a\u00a0b\u202ecd\n");
  await inspect(page, "exact-values");

  await visit("secrets/secret/api%20?tab=metadata&edit=1");
  await expect(button(page, "Save metadata")).toBeDisabled();
  await visit("secrets/secret/api%20?edit=1");
  await expect(main).toContainText(`The key ends with whitespace. The value ${findings}.`);
  await shoot(page, "exact-editor");
  await press("Review changes");
  await expect(button(page, "Save")).toBeDisabled();

  await visit("auth/jwt/role/web");
  await expect(fact("Bound claims").first().locator("dd")).toHaveText(["trueboolean", "1number", "1", "Yes / No␣"]);
  await visit("auth/jwt/role?new=1");
  await field("Name").fill("a\u200bb");
  await expect(field("Name")).toHaveAccessibleDescription(/has an invisible character/);
});

test("a field offers existing names, also to a token that may not list them", async ({ page, servers }) => {
  const server = await servers.dev();
  const { press, field, follow, heading, more, visit } = controls(page);
  const offered = (label) =>
    expect.poll(() => field(label).evaluate((input) => [...(input.list?.options ?? [])].map(({ value }) => value)));
  await server.write("sys/mounts/database", { type: "database" });
  await server.write("sys/auth/approle", { type: "approle" });
  const connection = {
    plugin_name: "postgresql-database-plugin",
    connection_url: `postgres://user@${new URL(server.address).host}/unused`,
    verify_connection: false,
  };
  for (const name of ["billing", "shop"]) await server.write(`database/config/${name}`, connection);

  await open(page, server, "engines/database/roles?new=1");
  await offered("Database connection").toEqual(["billing", "shop"]);

  await server.write("sys/mounts/pki", { type: "pki" });
  const root = { common_name: "Root", key_type: "ec", issuer_name: "first", key_name: "first-key" };
  await server.write("pki/root/generate/internal", root);
  await visit("engines/pki/roles?new=1");
  await expect(field("Allowed domains")).toBeVisible();
  await more();
  await offered("Issuer").toEqual(["first"]);

  await visit("engines/pki/");
  for (const name of ["Advanced", "Actions", "Issuers generate root"]) await follow(name);
  await more();
  await offered("Existing key").toEqual(["first-key"]);

  await visit("quotas");
  await press("New rate limit");
  await offered("Path").toEqual(expect.arrayContaining(["pki/", "auth/approle/"]));

  const token = await server.tokenWith(`
    path "database/roles/*" { capabilities = ["create", "read"] }
    path "database/config/shop" { capabilities = ["read"] }
    path "auth/approle/role/*" { capabilities = ["create", "read"] }`);
  await open(page, server, "engines/database/roles?new=1", token);
  await offered("Database connection").toEqual(["shop"]);

  await visit("auth/approle/role?new=1");
  await field("Token policies").fill("unlisted, def");
  await press("Pick default");
  await field("Name").fill("web");
  await shoot(page, "list-offers");
  await press("Create");
  await heading("web");
  expect((await server.read("auth/approle/role/web")).token_policies.sort()).toEqual(["default", "unlisted"]);
});

test("a cluster that has moved says so, and does not blame the token", async ({ page, servers }) => {
  const [source] = await servers.cluster(1);
  const [target] = await servers.cluster(1);
  const env = { HOME: servers.folder, VAULT_ADDR: source.address, VAULT_TOKEN: source.token };
  await promisify(execFile)(
    PROGRAM,
    ["operator", "move", "-yes", `-to=${target.address}`, `-to-token=${target.token}`],
    { env },
  );

  await open(page, source, "cluster");
  await expect(page.getByRole("region", { name: "State" })).toContainText("this cluster has moved");
  await expect(page.getByText("It needs read")).toHaveCount(0);
  await shoot(page, "cluster-moved");
});
