// Logins, the life of the token, and namespaces.

import { expect, inspect, open } from "./support";
import { test } from "./support/outside";

const button = (page, name) => page.getByRole("button", { name, exact: true });
const field = (page, label) => page.getByLabel(label, { exact: true });
const keptToken = (page) => page.evaluate(() => JSON.parse(sessionStorage.getItem("strongroom.session"))?.token);
const isValid = (server, token) =>
  server.write("auth/token/lookup", { token }).then(
    () => true,
    () => false,
  );

function enable(server, path, type, description = "", prefix = "") {
  return server.write(`${prefix}sys/auth/${path}`, { type, description, config: { listing_visibility: "unauth" } });
}

async function logOut(page) {
  await button(page, "Log out").click();
  await expect(page.getByRole("heading", { name: "Log in", exact: true })).toBeVisible();
}

test("a user logs in to a namespace, keeps the token alive, and manages namespaces", async ({ page, servers }) => {
  const server = await servers.dev();
  await server.write("sys/namespaces/team");
  for (const path of ["team/sys/namespaces/web", "team/sys/namespaces/billing", "team/web/sys/namespaces/test"]) {
    await server.write(path);
  }
  await enable(server, "staff", "userpass", "Staff <b>accounts</b>", "team/");
  const policy = `path "sys/namespaces/*" { capabilities = ["list", "update"] }
    path "sys/namespaces/app" { capabilities = ["update", "delete"] }
    path "web/*" { capabilities = ["read"] }`;
  await server.write("team/sys/policies/acl/lead", { policy });
  await server.write("team/auth/staff/users/ada", { password: " päss ", token_policies: "lead", token_ttl: "1h" });
  const logIn = async (password) => {
    await field(page, "User name").fill("ada");
    await field(page, "Password").fill(password);
    await field(page, "Password").press("Enter");
  };

  await page.clock.install();
  await page.goto(`${server.address}/ui/#/namespaces`);
  await expect(field(page, "Token")).toBeFocused();
  await inspect(page, "start-login-empty");
  await page.getByText("Namespace: root").press("Enter");
  await field(page, "Namespace path").fill("/team/");
  await expect(page.getByText("Staff <b>accounts</b>")).toBeVisible();
  await page.getByLabel("Stay logged in").check();
  await logIn("wrong");
  await expect(page.getByRole("alert")).toContainText("invalid username or password");
  await expect(page.locator(".command")).toContainText(
    "login -namespace=team -method=userpass -path=staff username=ada",
  );
  await inspect(page, "start-login");
  await logIn(" päss ");
  await expect(page).toHaveURL(/#\/namespaces\?ns=team$/);

  await page.reload();
  const token = await keptToken(page);
  const lastRenewal = async () => (await server.write("auth/token/lookup", { token })).data.last_renewal_time;
  await expect(page.getByRole("link", { name: "1 namespace" })).toBeVisible();
  await inspect(page, "start-namespaces");
  await page.clock.fastForward("31:00");
  await page.evaluate(() => fetch("../v1/sys/health").then(() => undefined));
  expect(await lastRenewal(), "renewal for an idle user").toBeFalsy();
  await page.keyboard.press("Shift");
  // The page may have set its timer only after the jump of the clock.
  await expect
    .poll(async () => (await lastRenewal()) || page.clock.fastForward("31:00"), { intervals: [200, 1000] })
    .toBeTruthy();

  // A revoked token keeps the text of an open form.
  await button(page, "New namespace").click();
  await field(page, "Name").fill("app");
  const create = await button(page, "Create").elementHandle();
  await server.write("auth/token/revoke", { token });
  // Another request may have ended the session already, which removes the page.
  await create.evaluate((element) => element.click());
  await expect(page.getByRole("dialog", { name: "Log in again" })).toBeVisible();
  await expect(field(page, "User name")).toBeFocused();
  await inspect(page, "start-login-again");
  await logIn(" päss ");
  await expect(page.getByRole("dialog", { name: "Log in again" })).toBeHidden();
  await button(page, "Create").click();
  await button(page, "Delete app").click();
  await expect(button(page, "Delete billing")).toHaveCount(0);
  await field(page, "Type the name to confirm").fill("app");
  await page.getByRole("dialog").getByRole("button", { name: "Delete", exact: true }).click();
  await expect(page.getByRole("link", { name: "app", exact: true })).toHaveCount(0);
  await page.getByRole("link", { name: "1 namespace" }).click();
  await page.getByRole("link", { name: "test", exact: true }).click();
  await expect(page).toHaveURL(/#\/secrets\?ns=team%2Fweb%2Ftest$/);

  const second = await keptToken(page);
  expect(await isValid(server, second)).toBe(true);
  await logOut(page);
  await expect.poll(() => isValid(server, second)).toBe(false);
  expect(await page.evaluate(() => localStorage.length + sessionStorage.length)).toBe(0);
});

test("a member of an organization logs in with a token of GitHub", async ({ page, servers, github }) => {
  const server = await servers.dev();
  await enable(server, "github", "github");
  await server.write("auth/github/config", { organization: "acme", base_url: github });
  await server.write("auth/github/map/teams/web", { value: "web" });
  const logIn = async (token) => {
    await field(page, "GitHub token").fill(token);
    await button(page, "Log in").click();
  };
  await page.goto(`${server.address}/ui/`);
  await page.getByLabel("Stay logged in").check();
  await logIn("token-of-eve");
  await expect(page.getByRole("alert")).toContainText(/organization|org\b/);
  await expect(field(page, "GitHub token")).toHaveAttribute("type", "password");
  await expect(page.locator(".command")).toContainText("login -method=github");
  await expect(page.locator(".command")).not.toContainText("token-of-eve");
  await logIn("token-of-alice");
  await expect(page.getByRole("navigation", { name: "Main" })).toContainText("Alice");
  const { data } = await server.write("auth/token/lookup", { token: await keptToken(page) });
  expect(data.policies).toEqual(["default", "web"]);
  expect(await page.evaluate(() => JSON.stringify([sessionStorage, localStorage]))).not.toContain("token-of-alice");
});

/** Enables OIDC in a namespace, whose path ends with a slash unless it is the root. */
async function enableOidc(server, provider, address, namespace = "team/", settings = {}) {
  if (namespace) await server.write(`sys/namespaces/${namespace.slice(0, -1)}`);
  await enable(server, "oidc", "oidc", "", namespace);
  const client = { oidc_client_id: "basic", oidc_client_secret: "a secret: 100% +/&=", default_role: "all" };
  await server.write(`${namespace}auth/oidc/config`, { ...client, ...settings, oidc_discovery_url: provider });
  const allowed_redirect_uris = `${address}/ui/vault/auth/oidc/oidc/callback`;
  await server.write(`${namespace}auth/oidc/role/all`, { user_claim: "sub", allowed_redirect_uris });
}

async function openProvider(page) {
  const [popup] = await Promise.all([page.waitForEvent("popup"), button(page, "Log in with OIDC provider").click()]);
  return popup;
}

/** Clicks a button after which the window closes, perhaps before the click is confirmed. */
async function clickLast(popup, target) {
  await target.waitFor();
  await target.click().catch((error) => expect(popup.isClosed(), error.message).toBe(true));
}

async function logInAtProvider(page) {
  const popup = await openProvider(page);
  await popup.locator('[name="login"]').fill("grace");
  await popup.locator('[name="password"]').fill("any");
  await button(popup, "Sign-in").click();
  await clickLast(popup, button(popup, "Continue"));
  await expect(page.getByRole("navigation", { name: "Main" })).toContainText("oidc-grace");
  await expect.poll(() => popup.isClosed()).toBe(true);
}

test("a user logs in at an OpenID provider, in a namespace and below a prefix", async ({
  page,
  servers,
  withPrefix,
  provider,
}) => {
  const server = await servers.dev();
  const address = withPrefix(server);
  await enableOidc(server, provider, address);
  await page.goto(`${address}/ui/#/namespaces?ns=team`);
  const refused = await openProvider(page);
  await clickLast(refused, refused.getByRole("link", { name: "Cancel" }));
  await expect(page.getByRole("alert")).toContainText("The provider rejected the login: End-User aborted");
  await logInAtProvider(page);
  await expect(page.getByText("Ask an administrator")).toBeVisible();
  await expect(button(page, "New namespace")).toHaveCount(0);
  expect(await page.evaluate(() => localStorage.length + sessionStorage.length)).toBe(0);
});

test("the other ways to log in work, and say what is wrong @slow", async ({ page, servers, withPrefix, provider }) => {
  const server = await servers.dev();
  const address = withPrefix(server);
  await enableOidc(server, provider, address);
  await page.goto(`${address}/ui/vault/auth/oidc/oidc/callback?state=old&code=secret`);
  await expect(page.getByText("Return to the first tab")).toBeVisible();
  await expect(page).toHaveURL(/callback$/);
  await inspect(page, "start-callback");

  await page.goto(`${server.address}/ui/#/namespaces?ns=team`);
  await button(page, "Log in with OIDC provider").click();
  await expect(page.getByRole("alert")).toContainText(`allowed_redirect_uris. ${server.address}/ui/vault/auth/oidc`);
  await page.goto(`${address}/ui/#/namespaces?ns=team`);
  const popup = await openProvider(page);
  await popup.locator('[name="login"]').waitFor();
  await inspect(page, "start-login-oidc");
  await button(page, "Cancel").click();
  await expect.poll(() => popup.isClosed()).toBe(true);

  await server.write("team/sys/auth/machines", { type: "approle" });
  await server.write("team/auth/machines/role/job", { bind_secret_id: true, role_id: "job-id" });
  const { secret_id } = (await server.write("team/auth/machines/role/job/secret-id")).data;
  await button(page, "Other method").click();
  await field(page, "Type").selectOption("approle");
  await field(page, "Path").fill("auth/machines/");
  await field(page, "Role ID").fill("job-id");
  await field(page, "Secret ID").fill(secret_id);
  await inspect(page, "start-login-other");
  await button(page, "Log in").click();
  await logOut(page);

  const now = Math.floor(Date.now() / 1000);
  const claims = { sub: "job", iat: now, exp: now + 3600 };
  const signed = await fetch(`${provider}/test/sign`, {
    method: "POST",
    body: JSON.stringify({ alg: "ES256", claims }),
  });
  const { jwt, pem } = await signed.json();
  await server.write("team/sys/auth/jwt", { type: "jwt" });
  await server.write("team/auth/jwt/config", { jwt_validation_pubkeys: [pem], default_role: "job" });
  await server.write("team/auth/jwt/role/job", { role_type: "jwt", user_claim: "sub", bound_subject: "job" });
  await button(page, "Other method").click();
  await field(page, "Type").selectOption("jwt");
  await field(page, "JWT").fill(jwt);
  await button(page, "Log in").click();
  await logOut(page);

  // A pasted token survives the logout, and need not have the default policy.
  const token = await server.tokenWith('path "secret/*" { capabilities = ["read"] }', { no_default_policy: true });
  await button(page, "Token").click();
  await field(page, "Token").fill("wrong \u202e token");
  await button(page, "Log in").click();
  await expect(page.getByRole("alert")).toContainText("does not accept this token");
  await field(page, "Token").fill(token);
  await button(page, "Log in").click();
  await logOut(page);
  await inspect(page, "start-login-methods");
  expect(await isValid(server, token)).toBe(true);

  await open(page, server, "namespaces?ns=team");
  await expect(page.getByText("Create one for each team")).toBeVisible();
  await inspect(page, "start-namespaces-empty");
});

test("an OpenID provider can post its answer as a form @slow", async ({ page, servers, provider }) => {
  const server = await servers.dev();
  await enableOidc(server, provider, server.address, "", { oidc_response_mode: "form_post" });
  await page.goto(`${server.address}/ui/#/namespaces`);
  await logInAtProvider(page);
});

test("an OpenID provider can post its form to a namespace", async ({ page, servers, provider }) => {
  const server = await servers.dev();
  await enableOidc(server, provider, server.address, "team/", { oidc_response_mode: "form_post" });
  await page.goto(`${server.address}/ui/#/namespaces?ns=team`);
  await button(page, "Log in with OIDC provider").click();
  const allowed_redirect_uris = `${server.address}/ui/vault/team/auth/oidc/oidc/callback`;
  await expect(page.getByRole("alert")).toContainText(allowed_redirect_uris);
  await server.write("team/auth/oidc/role/all", { user_claim: "sub", allowed_redirect_uris });
  await logInAtProvider(page);
});

test("a DR secondary explains why it has no login @slow", async ({ page, servers }) => {
  const [[west], [east]] = [await servers.cluster(1), await servers.cluster(1)];
  await west.write("sys/replication/dr/primary/enable");
  const { wrap_info } = await west.write("sys/replication/dr/primary/secondary-token", { id: "east" });
  await east.write("sys/replication/dr/secondary/enable", { token: wrap_info.token });
  await expect
    .poll(() => east.read("sys/internal/ui/mounts").catch(String))
    .toEqual(expect.stringContaining("DR secondary"));
  await page.goto(`${east.address}/ui/`);
  await expect(page.getByRole("heading", { name: "This cluster is a DR secondary" })).toBeVisible();
  await inspect(page, "start-secondary");
});

test("no method gets what was typed for another one", async ({ page, servers }) => {
  const server = await servers.dev();
  await server.write("sys/namespaces/team");
  await enable(server, "github", "github", "", "team/");
  await page.goto(`${server.address}/ui/`);

  // The first method of the new namespace replaces the token form.
  await field(page, "Token").fill("s.typed");
  await page.getByText("Namespace: root").press("Enter");
  await field(page, "Namespace path").fill("team");
  await expect(field(page, "GitHub token")).toHaveValue("");

  await button(page, "Token").click();
  await field(page, "Token").fill("s.typed");
  await button(page, "github").click();
  await expect(field(page, "GitHub token")).toHaveValue("");

  await button(page, "Other method").click();
  await field(page, "Password").fill("tulip");
  await field(page, "Type").selectOption("ldap");
  await expect(field(page, "Password")).toHaveValue("");
});
