// The end of a session removes all secrets from the page, also if nobody uses the tab.

import { expect, open, test } from "./support";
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

test("after a revocation, the next user gets the input but no secrets", async ({ page, servers }) => {
  const server = await servers.dev();
  await server.write("secret/data/db", { data: { password: "tulip", user: "ada" } });
  const token = await server.tokenWith(RULES);
  await open(page, server, "secrets/secret/db?edit=1", token);
  await button(page, "Show password").click();
  await field(page, "Key 1").fill("renamed");
  await field(page, "Value of user").fill("typed");

  await server.write("auth/token/revoke", { token });
  await idle(page, "01:01");
  await expect(page.locator("textarea")).toHaveCount(0);
  await shoot(page, "session-ended");

  // The page stays away until the server has decided what the next token may read.
  const held = [];
  await page.route("**/v1/secret/data/db", (route) => held.push(route));
  await logIn(page, await server.tokenWith('path "secret/*" { capabilities = ["update"] }'));
  await expect.poll(() => held.length).toBe(1);
  await expect(page.locator("textarea")).toHaveCount(0);
  await held[0].continue();

  await page.getByRole("button", { name: /as JSON/ }).click();
  expect(JSON.parse(await field(page, "JSON").inputValue())).toEqual({ user: "typed" });
});

test("an issued token does not return with the next login", async ({ page, servers }) => {
  const server = await servers.dev();
  const token = await server.tokenWith(RULES);
  await open(page, server, "tokens/new", token);
  await button(page, "Create token").click();
  await expect(button(page, "Show token")).toBeVisible();

  await server.write("auth/token/revoke", { token });
  await idle(page, "01:01");
  await logIn(page, server.token);
  await expect(button(page, "Create token")).toBeVisible();
  await expect(button(page, "Show token")).toHaveCount(0);
});
