// The OpenID provider, with the library `openid-client` as the application.

import { once } from "node:events";
import { createServer } from "node:http";
import * as openid from "openid-client";
import { test as base, expect, inspect, open } from "./support";

const button = (page, name) => page.getByRole("button", { name, exact: true });

const test = base.extend({
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads the names of the needed fixtures from this pattern.
  callback: async ({}, use) => {
    const app = createServer((_, response) => response.end("The application"));
    await once(app.listen(0, "127.0.0.1"), "listening");
    await use(`http://127.0.0.1:${app.address().port}/callback`);
    app.close().closeAllConnections();
  },
});

/** Sets up a user and a client in the namespace with this prefix, and returns what the application does. */
async function application(server, prefix, callback, settings) {
  const write = (path, body) => server.write(prefix + path, body);
  await write("sys/auth/staff", { type: "userpass", config: { listing_visibility: "unauth" } });
  await write("auth/staff/users/a", { password: "secret" });
  const { auth } = await write("auth/staff/login/a", { password: "secret" });
  await write(`identity/entity/id/${auth.entity_id}`, { metadata: { email: "a@example.com" } });
  await write("identity/oidc/scope/email", { template: '{"email": {{identity.entity.metadata.email}}}' });
  await write("identity/oidc/provider/default", { scopes_supported: "email" });
  await write("identity/oidc/client/app", { redirect_uris: callback, assignments: "allow_all", ...settings });
  const { client_id, client_secret } = await server.read(`${prefix}identity/oidc/client/app`);
  const issuer = new URL(`${server.address}/v1/${prefix}identity/oidc/provider/default`);
  const credentials = client_secret ? openid.ClientSecretBasic(client_secret) : openid.None();
  const execute = [openid.allowInsecureRequests, openid.enableNonRepudiationChecks];
  const config = await openid.discovery(issuer, client_id, undefined, credentials, { execute });
  const [pkceCodeVerifier, state, nonce] = [openid.randomPKCECodeVerifier(), "a b&c", openid.randomNonce()];
  const code_challenge = await openid.calculatePKCECodeChallenge(pkceCodeVerifier);
  const common = { redirect_uri: callback, scope: "openid email", code_challenge, code_challenge_method: "S256" };
  const begin = (page, more = {}) =>
    page.goto(openid.buildAuthorizationUrl(config, { ...common, state, nonce, ...more }).href);
  const finish = async (page, more = {}) => {
    await page.waitForURL(`${callback}?**`);
    const checks = { pkceCodeVerifier, expectedState: state, expectedNonce: nonce, ...more };
    const tokens = await openid.authorizationCodeGrant(config, new URL(page.url()), checks);
    expect(tokens.claims()).toMatchObject({ sub: auth.entity_id, email: "a@example.com" });
    const info = await openid.fetchUserInfo(config, tokens.access_token, auth.entity_id);
    expect(info.email).toBe("a@example.com");
  };
  return { begin, finish, token: auth.client_token };
}

async function logIn(page) {
  await page.getByLabel("User name").fill("a");
  await page.getByLabel("Password").fill("secret");
  await button(page, "Log in").click();
}

test("a public client logs a user of a namespace in, and no token stays", async ({ page, servers, callback }) => {
  const server = await servers.dev();
  await server.write("sys/namespaces/team");
  const app = await application(server, "team/", callback, { client_type: "public" });
  const accessors = async () => (await server.read("team/auth/token/accessors?list=true")).keys;
  const before = await accessors();
  await app.begin(page);
  await logIn(page);
  await app.finish(page);
  expect(await accessors()).toEqual(before);
});

test("a kept login is used, unless the application wants a new one", async ({ page, servers, callback }) => {
  const server = await servers.dev();
  const app = await application(server, "", callback, {});
  // With `isOwn`, a logout revokes the token, so the last lookup detects a logout.
  const openAsOwner = async () => {
    await open(page, server, "secrets", app.token);
    await page.evaluate((key) => {
      sessionStorage.setItem(key, JSON.stringify({ ...JSON.parse(sessionStorage.getItem(key)), isOwn: true }));
    }, "strongroom.session");
  };
  await openAsOwner();
  await app.begin(page);
  await app.finish(page);

  await app.begin(page, { prompt: "login" });
  await logIn(page);
  await app.finish(page);

  await openAsOwner();
  const { creation_time } = (await server.write("auth/token/lookup", { token: app.token })).data;
  await expect.poll(() => Date.now() / 1000).toBeGreaterThan(creation_time + 6);
  await app.begin(page, { max_age: "5" });
  await logIn(page);
  await app.finish(page, { maxAge: 5 });

  await openAsOwner();
  await app.begin(page, { max_age: "0" });
  await logIn(page);
  await app.finish(page, { maxAge: 0 });
  await server.write("auth/token/lookup", { token: app.token });
});

test("a refusal is explained, and only a registered address is opened", async ({ page, servers, callback }) => {
  const server = await servers.dev();
  const app = await application(server, "", callback, { assignments: [] });
  await open(page, server, "secrets", app.token);
  await app.begin(page, { redirect_uri: `${callback}/other` });
  await expect(page.getByText("redirect_uri is not allowed for the client")).toBeVisible();
  await expect(button(page, "Return to the application")).toHaveCount(0);

  await app.begin(page);
  await expect(page.getByText("not authorized by client assignment")).toBeVisible();
  await inspect(page, "provider-refusal");
  await button(page, "Return to the application").click();
  await expect(app.finish(page)).rejects.toMatchObject({ error: "access_denied" });
});
