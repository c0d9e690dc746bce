// What an administrator with a personal login sees when granting, reviewing and removing access.

import { expect, inspect, open, test } from "./support";
import { controls } from "./support/tasks";

test("a corrected KV grant can list, but cannot destroy", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, press, field, visit } = controls(page);
  await server.write("secret/data/shop/db", { data: { a: "1" } });
  await open(page, server, "policies/new");
  const rule = (prefix, body) => `path "secret/${prefix}shop/*" { ${body} }`;
  const [list, expiry] = ['capabilities = ["list"]', 'expiration = "2099-01-01T00:00:00Z"'];
  for (const capability of ["list", "read", "deny"]) {
    const broader = `path "secret/metadata/*" { capabilities = ["${capability}"] }`;
    await field("Rules").fill(`${rule("", list)}\n${broader}`);
    await press("Insert data/ in line 1");
    await expect(field("Rules")).toHaveValue(`${rule("data/", list)}\n${broader}`);
  }
  for (const [given, added] of [
    ['policy = "write"', list],
    [`capabilities = ["read", "list", "delete"]\n${expiry}`, `${list}\n${expiry}`],
  ]) {
    await field("Rules").fill(rule("", given));
    await press("Insert data/ in line 1");
    await expect(field("Rules")).toHaveValue(`${rule("data/", given)}\n${rule("metadata/", added)}`);
  }
  const token = await server.tokenWith(await field("Rules").inputValue());
  page.once("dialog", (dialog) => dialog.accept());
  await open(page, server, "secrets/secret/shop/", token);
  await expect(main.getByRole("link", { name: "db", exact: true })).toBeVisible();
  await visit("applications");
  await expect(main).toContainText("No applications that you can see");
});

test("a namespace administrator sees who has access, and is warned of a lockout", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, press, follow, field, confirm, visit, heading } = controls(page);
  await server.write("sys/namespaces/team", {});
  const policy = `path "*" { capabilities = ["create", "read", "update", "delete", "list", "sudo"] }
    path "auth/approle/role/hidden" { capabilities = ["deny"] }`;
  for (const [path, body] of Object.entries({
    "sys/policies/acl/admin": { policy },
    "sys/auth/userpass": { type: "userpass" },
    "sys/auth/approle": { type: "approle" },
    "sys/mounts/pki": { type: "pki" },
    "pki/roles/web": { allowed_domains: "example.com", allow_subdomains: true },
    "auth/userpass/users/ada": { password: "x", token_policies: "admin" },
    "auth/approle/role/deploy": { token_policies: "admin" },
    "auth/approle/role/hidden": { token_policies: "admin" },
    "auth/approle/role/other": { token_policies: "other" },
  }))
    await server.write(`team/${path}`, body);
  const token = (await server.write("team/auth/userpass/login/ada", { password: "x" })).auth.client_token;
  await page.goto(`${server.address}/ui/#/policies/who?path=pki/issue/web&ns=team`);
  await page.locator("input[type=password]").fill(token);
  await press("Log in");
  await expect(main.locator("td:last-child a")).toHaveText(["deploy (approle)", "ada (userpass)"]);
  await expect(main).toContainText("Some users or roles in approle/ were not checked");
  await inspect(page, "access-who-logins");
  await server.write("team/auth/approle/role/deploy", { token_policies: "other" });
  await press("Show access");
  await expect(main.locator("td:last-child a")).toHaveText(["ada (userpass)"]);

  for (const [target, title, verb, warnings] of [
    ["policies/acl/admin?", "admin", "Delete", 1],
    ["auth/userpass/users/ada?", "ada", "Delete", 1],
    ["auth/userpass/?tune=1&", "Tune", "Disable", 1],
    ["auth/approle/role/other?", "other", "Delete", 0],
  ]) {
    await visit(`${target}ns=team`);
    await heading(title);
    await Promise.all([page.waitForResponse("**/lookup-self"), press(verb)]);
    await field("Type the name to confirm").fill(title);
    await expect(main.getByText("lock yourself out"), target).toHaveCount(warnings);
    await confirm("Cancel");
  }

  await visit("engines/pki/?task=issue&ns=team");
  await expect(main).toContainText("This role allows subdomains of example.com.");
  const headers = { "X-Vault-Token": token, "X-Vault-Wrap-TTL": "1h" };
  await page.request.post(`${server.address}/v1/team/sys/wrapping/wrap`, { headers, data: { a: "1" } });
  await visit("tokens");
  await follow("Return to team");
  await expect(main).not.toContainText("outside your namespace");
  await follow("All tokens");
  await expect(main.getByRole("cell", { name: "Wrapping token" })).toBeVisible();
});
