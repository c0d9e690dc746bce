// The end of a session removes all secrets from the page, also if nobody uses the tab.

import { expect, open, openByLogin, test } from "./support";
import { button, field, shoot } from "./support/access";

const RULES = 'path "*" { capabilities = ["read", "update"] }';
const login = (page) => page.getByRole("dialog", { name: "Log in again" });

/** Advances the clock of the page until it asks for a login. */
async function idle(page, time) {
  await expect.poll(() => page.clock.fastForward(time).then(() => login(page).isVisible())).toBe(true);
}

async function logIn(page, token) {
  await login(page).locator("input[type=password]").fill(token);
  await button(login(page), "Log in").click();
  await expect(login(page)).toBeHidden();
}

/** Types into the editor of a secret, and then revokes the token. */
async function editUntilRevoked(page, server, token) {
  await server.write("secret/data/db", { data: { password: "tulip", user: "ada" } });
  await openByLogin(page, server, "secrets/secret/db?edit=1", token);
  await field(page, "Key 1").fill("renamed");
  await field(page, "Value of user").fill("typed");

  await server.write("auth/token/revoke", { token });
  await idle(page, "01:01");
  await expect(page.locator("textarea")).toHaveCount(0);
}

async function editedData(page) {
  await page.getByRole("button", { name: /as JSON/ }).click();
  return JSON.parse(await field(page, "JSON").inputValue());
}

/** Advances the clock of the page until it has finished two checks of its token. */
async function twoChecks(page) {
  let started = 0;
  page.on("request", (request) => request.url().endsWith("/sys/internal/ui/mounts") && started++);
  const advance = () => page.clock.fastForward("01:01").then(() => started);
  await expect.poll(advance, { intervals: [500] }).toBeGreaterThan(2);
}

test.beforeEach(({ page }) => page.clock.install());

test("a secret leaves the page at the expiry, even if the server is down", async ({ page, servers }) => {
  const server = await servers.dev();
  await server.write("secret/data/db", { data: { password: "tulip" } });
  const lookup = page.waitForResponse("**/lookup-self");
  await open(page, server, "secrets/secret/db", await server.tokenWith(RULES, { ttl: "1h", renewable: false }));
  await (await lookup).finished();
  await button(page, "Show password").click();
  await expect(page.getByText("tulip")).toBeVisible();

  await server.kill();
  await idle(page, "01:01:00");
  expect(await page.content()).not.toMatch(/tulip|Copy password/);
});

test("another user does not get the input", async ({ page, servers }) => {
  const server = await servers.dev();
  const withEntities = [await server.tokenOf("ada", RULES), await server.tokenOf("bob", RULES)];
  const withoutEntities = [await server.tokenWith(RULES), await server.tokenWith(RULES)];

  for (const [first, second] of [withEntities, withoutEntities]) {
    await editUntilRevoked(page, server, first);
    await logIn(page, second);
    expect(await editedData(page)).toEqual({ password: "tulip", user: "ada" });
  }
});

test("the same user gets the input back, even if the first load fails", async ({ page, servers }) => {
  const server = await servers.dev();
  await editUntilRevoked(page, server, await server.tokenOf("ada", RULES));
  await shoot(page, "session-ended");

  await page.route("**/v1/secret/data/db", (route) => route.abort());
  await logIn(page, await server.tokenOf("ada", RULES));
  await expect(button(page, "Try again")).toBeVisible();
  expect(await editedData(page)).toEqual({ renamed: "tulip", user: "typed" });
});

test("a user who may no longer read the secret keeps only the typed values", async ({ page, servers }) => {
  const server = await servers.dev();
  await editUntilRevoked(page, server, await server.tokenOf("ada", RULES));

  await logIn(page, await server.tokenOf("ada", 'path "secret/*" { capabilities = ["update"] }'));
  await expect(field(page, "Key 1")).toHaveValue("user");
  expect(await editedData(page)).toEqual({ user: "typed" });
});

test("the check of a token needs no policy, no use and no active node", { tag: "@slow" }, async ({ page, servers }) => {
  const [active, standby] = await servers.cluster(2);
  await active.write("sys/mounts/secret", { type: "kv" });
  await active.write("secret/db", { password: "tulip" });
  const settings = { no_default_policy: true, num_uses: 100 };
  const token = await active.tokenWith('path "secret/*" { capabilities = ["read"] }', settings);
  const usesLeft = async () => (await active.write("auth/token/lookup", { token })).data.num_uses;
  await open(page, standby, "secrets/secret/db", token);
  await button(page, "Show password").click();
  await page.waitForLoadState("networkidle");

  const before = await usesLeft();
  await twoChecks(page);
  expect(await usesLeft()).toBe(before);

  for (const node of [active, standby]) {
    await node.kill();
    await twoChecks(page);
    await expect(page.getByText("tulip")).toBeVisible();
  }
});

test("an issued token does not return with the next login", async ({ page, servers }) => {
  const server = await servers.dev();
  const token = await server.tokenOf("ada", RULES);
  await openByLogin(page, server, "tokens/new", token);
  await button(page, "Create token").click();
  await expect(button(page, "Show token")).toBeVisible();

  await server.write("auth/token/revoke", { token });
  await idle(page, "01:01");
  await logIn(page, await server.tokenOf("ada", RULES));
  await expect(button(page, "Create token")).toBeVisible();
  await expect(button(page, "Show token")).toHaveCount(0);
});

test("the next user starts in the namespace of their own token", async ({ page, servers }) => {
  const server = await servers.dev();
  await server.write("sys/namespaces/team");
  const { auth } = await server.write("team/auth/token/create", { policies: ["default"] });
  await editUntilRevoked(page, server, await server.tokenOf("ada", RULES));

  await login(page).getByText("Namespace: root").click();
  await field(page, "Namespace path").fill("team");
  await logIn(page, auth.client_token);
  await expect(page).toHaveURL(/ns=team/);
});
