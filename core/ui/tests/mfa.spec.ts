// Login MFA: its settings, the enrolment, and the second step of a login.

import { execFileSync } from "node:child_process";
import { expect, inspect, open, test } from "./support";

const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const field = (scope, label) => scope.getByLabel(label, { exact: true });
const codeOf = (key) => execFileSync("oathtool", ["--totp", "--base32", key], { encoding: "utf8" }).trim();

const ADMIN = `
  path "identity/*" { capabilities = ["create", "read", "update", "delete", "list"] }
  path "sys/auth" { capabilities = ["read"] }
  path "auth/staff/*" { capabilities = ["list"] }`;

async function withStaff(servers) {
  const server = await servers.dev();
  await server.write("sys/auth/staff", { type: "userpass", config: { listing_visibility: "unauth" } });
  const policy = 'path "identity/mfa/method/totp/generate" { capabilities = ["update"] }';
  await server.write("sys/policies/acl/enrol", { policy });
  for (const user of ["a", "b"]) {
    await server.write(`auth/staff/users/${user}`, { password: "secret", token_policies: "enrol" });
  }
  return server;
}

async function create(page, what, name, ...checked) {
  await button(page, `New ${what}`).click();
  const dialog = page.getByRole("dialog");
  await field(dialog, "Name").fill(name);
  for (const label of checked) await field(dialog, label).check();
  await inspect(page, `mfa-new-${what}`);
  await button(dialog, "Create").click();
  await expect(page.getByRole("cell", { name, exact: true }).first()).toBeVisible();
}

async function shownKey(page) {
  await expect(page.getByAltText("QR code of the key")).toHaveJSProperty("naturalWidth", 200);
  await button(page, "Show key").click();
  return page.locator(".masked .value").innerText();
}

async function logIn(page, user) {
  await button(page, "Log out").click();
  await field(page, "User name").fill(user);
  await field(page, "Password").fill("secret");
  await button(page, "Log in").click();
}

async function verify(page, code) {
  await field(page, "Code").fill(code);
  await button(page, "Verify").click();
}

test("an administrator demands a second factor, and a user creates the key at the next login", async ({
  page,
  servers,
}) => {
  const server = await withStaff(servers);
  await open(page, server, "mfa", await server.tokenWith(ADMIN));
  await create(page, "method", "phone", "Allow self-enrollment");
  await create(page, "enforcement", "everybody", "staff/");
  await inspect(page, "mfa");

  await logIn(page, "a");
  await expect(field(page, "Code")).toBeFocused();
  await inspect(page, "mfa-enrolment");
  const code = codeOf(await shownKey(page));
  await verify(page, "12345");
  await expect(page.getByText("failed to validate TOTP passcode")).toBeVisible();
  await verify(page, `${code.slice(0, 3)} ${code.slice(3)}`);

  await logIn(page, "a");
  await verify(page, code);
  await expect(page.getByText("code already used")).toBeVisible();
  await expect(page.getByAltText("QR code of the key")).toHaveCount(0);
  await inspect(page, "mfa-code");
});

test("keys come from an administrator or from the user's own page", async ({ page, servers }) => {
  const server = await withStaff(servers);
  const { method_id } = (await server.write("identity/mfa/method/totp", { issuer: "Example" })).data;
  const login = async (user) => (await server.write(`auth/staff/login/${user}`, { password: "secret" })).auth;
  const [a, b] = [await login("a"), await login("b")];
  await server.write(`identity/entity/id/${a.entity_id}`, { name: "first" });
  await server.write("identity/mfa/login-enforcement/all", {
    mfa_method_ids: method_id,
    auth_method_types: "userpass",
  });

  await open(page, server, `mfa/enrol/${method_id}`, b.client_token);
  await button(page, "Create my key").click();
  await inspect(page, "mfa-own-key");
  const own = await shownKey(page);
  await logIn(page, "b");
  await verify(page, codeOf(own));
  await button(page, "Create my key").click();
  await expect(page.getByText("A key for this method already exists")).toBeVisible();

  await open(page, server, "mfa", await server.tokenWith(ADMIN));
  await button(page, "Create a key").click();
  await field(page, "Entity").fill("first");
  await button(page, "Create key").click();
  const key = await shownKey(page);
  await button(page, "Close").click();
  await button(page, "Delete a key").click();
  await field(page, "Entity").fill("first");
  await button(page, "Delete key").click();
  await logIn(page, "a");
  await verify(page, codeOf(key));
  await expect(page.getByText("the entity has no key")).toBeVisible();
});
