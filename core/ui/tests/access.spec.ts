// What follows from an action: deny rules in KV, the logout, restricted administrators, and names instead of IDs.

import { expect, inspect, open, test } from "./support";
import { button, confirm, fact, field, link, visit } from "./support/access";

const rule = (path, names) => `path "${path}" { capabilities = ${JSON.stringify(names.split(" "))} }\n`;
const ADMIN = rule("*", "create read update delete list sudo");
const as = (token) => ({ "X-Vault-Token": token });

async function addUser(server, mount, name) {
  await server.write(`sys/auth/${mount}`, { type: "userpass", config: { listing_visibility: "unauth" } });
  await server.write("sys/policies/acl/admin", { policy: ADMIN });
  await server.write(`auth/${mount}/users/${name}`, { password: "pw", token_policies: "admin", token_ttl: "2h" });
  return (await server.write(`auth/${mount}/login/${name}`, { password: "pw" })).auth;
}

async function enableOtp(server) {
  await server.write("sys/mounts/otp", { type: "ssh" });
  await server.write("otp/roles/web", { key_type: "otp", default_user: "deploy", cidr_list: "127.0.0.0/8" });
}

test("a deny rule needs no correction, in any spelling", async ({ page, servers }) => {
  const server = await servers.dev();
  const [rules, warning] = [field(page, "Rules"), page.locator(".notice.warning")];
  const grant = rule("secret/*", "read update delete list");
  const paths = ["data", "delete", "undelete", "destroy"].map((prefix) => `secret/${prefix}/prod/db`);
  await open(page, server, "policies/new");
  for (const denied of ["secret/prod/*", "secret/data/prod/*", "secret/+/prod/*", "secret/prod/db"]) {
    // The warning about the last line shows that the editor has checked the text.
    await rules.fill(grant + rule(denied, "deny") + rule("secret/app", "read"));
    await expect(warning).toHaveText([/Line 3 matches no secret/]);
    const token = await server.tokenWith(await rules.inputValue());
    const { data } = await server.write("sys/capabilities", { token, paths });
    expect(Object.values(data).flat(), denied).toEqual(paths.map(() => "deny"));
  }
});

test("a logout asks before it revokes new tokens and credentials", async ({ page, servers }) => {
  const server = await servers.dev();
  await addUser(server, "staff", "ada");
  await enableOtp(server);
  await server.write("sys/namespaces/team");
  const dialog = page.getByRole("dialog");
  const isValid = (token) =>
    server.write("auth/token/lookup", { token }).then(
      () => true,
      () => false,
    );
  const logInAndCreate = async ({ isOrphan = false } = {}) => {
    await page.goto(`${server.address}/ui/icon.svg`);
    await page.goto(`${server.address}/ui/#/tokens/new`);
    await field(page, "User name").fill("ada");
    await field(page, "Password").fill("pw");
    await page.getByLabel("Stay logged in").check();
    await button(page, "Log in").click();
    await expect(page.getByText("Your token expires in 2 h")).toBeVisible();
    await field(page, "Orphan token").setChecked(isOrphan);
    await button(page, "Create token").click();
    await button(page, "Show token").click();
    await expect(page.getByText("When you log out")).toHaveCount(isOrphan ? 0 : 1);
    return fact(page, "Token").locator("bdi").textContent();
  };

  const kept = await logInAndCreate();
  await visit(page, "secrets?ns=team");
  await page.reload();
  await button(page, "Log out").click();
  await expect(dialog.getByRole("listitem")).toHaveText(["Tokens from auth/token/create (1)"]);
  await inspect(page, "start-logout");
  await button(dialog, "Log out and keep them").click();

  const revoked = await logInAndCreate();
  await confirm(page, "Log out", { verb: "Log out and revoke them" });
  await expect.poll(() => isValid(revoked)).toBe(false);
  expect(await isValid(kept)).toBe(true);

  await logInAndCreate({ isOrphan: true });
  // Like a duplicated tab, this window inherits the login.
  const [twin] = await Promise.all([page.waitForEvent("popup"), page.evaluate(() => void window.open("icon.svg"))]);
  await twin.goto(`${server.address}/ui/`);
  await expect(button(twin, "Log out")).toBeVisible();
  await visit(page, "engines/otp/roles/web?action=creds/{role}");
  await page.getByLabel(/^IP/).fill("127.0.0.1");
  await page.getByLabel(/^IP/).press("Enter");
  await expect(page.getByText("These credentials will stop working")).toBeVisible();
  await button(page, "Log out").click();
  await expect(dialog.getByRole("listitem")).toHaveText(["Credentials from otp/creds/web (1)"]);
  await button(twin, "Log out").click();
  await expect(twin.getByRole("dialog")).toContainText("Credentials from otp/creds/web (1)");
  await twin.close();
  await button(dialog, "Log out and keep them").click();

  // The UI cannot know the children of a pasted token, so it never revokes one at logout.
  const pasted = await server.tokenWith(ADMIN);
  const child = (await server.call("POST", "auth/token/create", {}, as(pasted))).auth;
  await button(page, "Token").click();
  await field(page, "Token").fill(pasted);
  await button(page, "Log in").click();
  await button(page, "Log out").click();
  await open(page, server, `tokens/accessor/${child.accessor}`);
  await expect(fact(page, "Parent")).toBeVisible();
  expect(await isValid(child.client_token)).toBe(true);
  await confirm(page, "Revoke");
  await expect(field(page, "Filter tokens")).toBeVisible();
  expect(await page.getByText("they stay valid").count()).toBe(1);
});

test("sections, lease prefixes and token roles follow from the policies", async ({ page, servers }) => {
  const server = await servers.dev();
  const entries = page.getByRole("navigation", { name: "Main" }).getByRole("link");
  await enableOtp(server);
  await server.write("otp/creds/web", { ip: "127.0.0.1" });
  for (const role of ["ci", "job-1", "other"]) await server.write(`auth/token/roles/${role}`);
  await open(page, server, "tokens");
  await expect(entries.last()).toHaveText("Leases");
  const all = await entries.allTextContents();
  await open(page, server, "tokens", await server.tokenWith(ADMIN));
  await expect(entries).toHaveText(all);
  await entries.last().click();
  await expect(page.locator("tbody tr")).toHaveText(["auth/", "otp/"]);

  const narrow =
    rule("sys/leases/lookup/otp/creds/*", "list sudo") +
    rule("sys/audit", "read") +
    rule("auth/token/create/ci", "update");
  await open(page, server, "tokens", await server.tokenWith(narrow));
  await link(page, "New token").click();
  await expect(field(page, "Role").locator("option")).toHaveText(["ci"]);
  await entries.getByText("Leases").click();
  await expect(entries.getByText("Audit devices")).toHaveCount(0);
  await link(page, "otp/creds/").click();
  await expect(link(page, "web/")).toBeVisible();

  await open(page, server, "tokens/new", await server.tokenWith(rule("auth/token/create/job-*", "update")));
  await field(page, "Role").fill("job-1");
  await button(page, "Create token").click();
  await expect(fact(page, "Type")).toHaveText("service, child of your token");
});

test("people and applications appear under their login names", async ({ page, servers }) => {
  const server = await servers.dev();
  const [ada] = [await addUser(server, "staff", "ada"), await addUser(server, "guests", "ada")];
  await server.write("sys/auth/approle", { type: "approle" });
  await server.write("auth/approle/role/shop", { role_id: "1234", token_policies: "admin" });
  const { secret_id } = (await server.write("auth/approle/role/shop/secret-id")).data;
  const shop = (await server.write("auth/approle/login", { role_id: "1234", secret_id })).auth;
  await server.call("POST", "secret/data/app", { data: { a: "1" } }, as(shop.client_token));
  await server.call("DELETE", "secret/data/app", undefined, as(ada.client_token));
  const group = (await server.write("identity/group", { name: "ops" })).data;
  const { method_id } = (await server.write("identity/mfa/method/totp", { issuer: "Example" })).data;
  await server.write("identity/mfa/login-enforcement/some", {
    mfa_method_ids: method_id,
    identity_entity_ids: ada.entity_id,
    identity_group_ids: group.id,
  });
  const [rows, dialog] = [page.locator("tbody tr"), page.getByRole("dialog")];

  await open(page, server, "entities");
  await expect(rows.getByRole("link")).toHaveText(["ada (guests)", "ada (staff)", "shop (approle)"]);
  for (const name of ["shop (approle)", "Explain a request"]) await link(page, name).click();
  await expect(field(page, "Entity")).toHaveValue("shop (approle)");
  await field(page, "Path").fill("secret/data/app");
  await button(page, "Explain").click();
  await expect(page.getByText("Denied: read on secret/data/app")).toBeVisible();
  await visit(page, `groups/id/${group.id}`);
  await confirm(page, "Add member", { fields: { "Name or ID": "shop" } });
  await expect(link(page, "shop (approle)")).toBeVisible();
  await visit(page, "tokens/all");
  await field(page, "Filter tokens").fill("shop");
  await expect(rows).toHaveText([new RegExp(`shop .approle.${shop.accessor}`)]);
  await visit(page, "secrets/secret/app?tab=versions");
  await expect(rows).toContainText(["shop (approle)deleted by ada (staff)"]);
  await inspect(page, "secret-authors");
  await visit(page, "mfa");
  await expect(page.getByText("group ops, user ada (staff)")).toBeVisible();
  await confirm(page, "Create a key", { verb: "Create key", fields: { Entity: "ada" } });
  await expect(dialog).toContainText("More than one entity matches");
  await field(dialog, "Entity").fill("ada (staff)");
  await button(dialog, "Create key").click();
  await expect(dialog).toContainText("This key belongs to ada (staff)");

  // This token cannot list or read entities.
  await addUser(server, "partners", "bob");
  const helpdesk =
    rule("secret/*", "read") +
    rule("identity/mfa/method/*", "read list update") +
    rule("identity/lookup/entity", "update");
  await open(page, server, "secrets/secret/app?tab=versions", await server.tokenWith(helpdesk));
  await expect(rows).toContainText(["deleted by staff-ada"]);
  await visit(page, "mfa");
  await confirm(page, "Create a key", { verb: "Create key", fields: { Entity: "bob" } });
  await expect(dialog).toContainText("This key belongs to bob (partners)");
});

test("a move runs as it was previewed, even if the form changed during the preview", async ({ page, servers }) => {
  const server = await servers.dev();
  await server.write("secret/data/app", { data: { a: "1" } });
  await open(page, server, "secrets/secret/app");
  await page.route("**/v1/sys/kv/move", async (route) => {
    if (route.request().postDataJSON().dry_run) await field(page, "Destination").fill("secret/unseen");
    const response = await route.fetch();
    await route.fulfill({ json: { ...(await response.json()), warnings: ["Versions will expire."] } });
  });
  await confirm(page, "Move or copy", { verb: "Preview", fields: { Destination: "secret/shown" } });
  await expect(page.getByRole("dialog")).toContainText("Versions will expire.");
  await button(page, "Move").click();
  await expect(page.getByText("Moved 1 secret")).toBeVisible();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("shown");
  expect(await page.getByText("Versions will expire.").count()).toBe(1);
  expect((await server.read("secret/metadata?list=true")).keys).toEqual(["shown"]);
});
