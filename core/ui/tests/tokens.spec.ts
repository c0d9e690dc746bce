// Tokens and leases.

import { expect, inspect, open, test } from "./support";
import { addPolicy, button, confirm, fact, field, link, ODD_NAME, shoot, visit } from "./support/access";

test("a token is shown once, and is looked up, renewed and revoked", async ({ page, servers }) => {
  const server = await servers.dev();
  const lookUp = async (token) => (await server.write("auth/token/lookup", { token })).data;
  await open(page, server, "tokens");
  await expect(fact(page, "Expires")).toHaveText("Never");
  await link(page, "New token").click();
  await field(page, "Name").fill("deploy");
  await addPolicy(page, "app");
  await field(page, "Lifetime").fill("1h");
  await page.getByText("More settings").click();
  await field(page, "Orphan token").check();
  await field(page, "Number of uses").fill("50");
  await field(page, "Key 1").fill("note");
  await field(page, "Value 1").fill(ODD_NAME);
  await shoot(page, "access-token-new");
  await button(page, "Create token").click();
  await expect(page.getByText('Policy "app" does not exist')).toBeVisible();
  await shoot(page, "access-token-created");
  const masked = await page.content();
  await button(page, "Show token").click();
  const token = await fact(page, "Token").locator("bdi").textContent();
  expect(masked).not.toContain(token);
  const created = await lookUp(token);
  expect(created).toMatchObject({ policies: ["app", "default"], creation_ttl: 3600, orphan: true, num_uses: 50 });

  await link(page, "Done").click();
  await link(page, "Look up").click();
  await field(page, "Accessor").fill(token);
  await button(page, "Look up").click();
  await expect(page.getByRole("alert")).toContainText("invalid accessor");
  await field(page, "Find by").selectOption("Token");
  await button(page, "Look up").click();
  await expect(fact(page, "note")).toHaveText(ODD_NAME);
  expect(page.url()).not.toContain(token);
  await shoot(page, "access-token-lookup");
  await link(page, "All tokens").click();
  await expect(page.getByRole("row", { name: created.accessor })).toContainText("token-deploy");
  await shoot(page, "access-tokens");
  await link(page, created.accessor).click();
  await confirm(page, "Renew", { fields: { "New TTL": "240h" } });
  await expect(fact(page, "Expires")).toHaveText("in 10 days");
  await inspect(page, "access-token");
  await confirm(page, "Revoke");
  await expect(page.getByText("Yours", { exact: true })).toBeVisible();
  await expect(lookUp(token)).rejects.toThrow("bad token");

  const own = await server.tokenWith('path "secret/*" { capabilities = ["read"] }', { ttl: "1h" });
  await open(page, server, "tokens", own);
  await confirm(page, "Renew", { fields: { "New TTL": "120h" } });
  await expect(fact(page, "Expires")).toHaveText("in 5 days");
  await expect(page.getByRole("link", { name: /^(New token|All tokens|Look up)$/ })).toHaveCount(0);
  await shoot(page, "access-token-own");
  await confirm(page, "Revoke");
  await expect(page.getByRole("navigation", { name: "Main" })).toHaveCount(0);
  await expect(lookUp(own)).rejects.toThrow("bad token");
});

test("a root token that never expires needs a confirmation", async ({ page, servers }) => {
  const server = await servers.dev();
  const dialog = page.getByRole("dialog", { name: "Create a root token that never expires?" });
  const count = async () => (await server.read("auth/token/accessors?list=true")).keys.length;
  await server.write("auth/token/roles/open", {});
  await server.write("auth/token/roles/app", { allowed_policies: ["app"] });
  await open(page, server, "tokens/new");

  for (const change of [
    () => {},
    () => field(page, "Lifetime").fill("0s"),
    () => field(page, "Role").selectOption("open"),
    () => addPolicy(page, "root"),
  ]) {
    await change();
    await button(page, "Create token").click();
    await button(dialog, "Cancel").click();
  }
  expect(await count()).toBe(1);

  await confirm(page, "Create token", { verb: "Create root token" });
  await expect(fact(page, "Lifetime")).toHaveText("Unlimited");
  await expect(page.getByRole("status").filter({ hasText: "Copy the token now" })).toBeFocused();
  expect(await count()).toBe(2);

  for (const limit of [
    () => field(page, "Lifetime").fill("1h"),
    () => field(page, "Role").selectOption("app"),
    () => addPolicy(page, "app"),
  ]) {
    await link(page, "Done").click();
    await link(page, "New token").click();
    await limit();
    await button(page, "Create token").click();
    await expect(fact(page, "Lifetime")).not.toHaveText("Unlimited");
  }
});

test("leases are browsed, looked up and revoked, alone and by prefix", { tag: "@slow" }, async ({ page, servers }) => {
  const server = await servers.dev();
  const lookUp = (lease_id) => server.write("sys/leases/lookup", { lease_id });
  await open(page, server, "leases");
  await expect(page.getByRole("heading", { name: "No leases" })).toBeVisible();
  await shoot(page, "access-leases-empty");
  await link(page, "Failed revocations").click();
  await expect(page.getByText("No failed revocations")).toBeVisible();
  await shoot(page, "access-leases-failed-empty");
  await server.write("sys/mounts/otp", { type: "ssh" });
  const issue = async (role) => {
    await server.write(`otp/roles/${role}`, { key_type: "otp", default_user: "deploy", cidr_list: "127.0.0.0/8" });
    return (await server.write(`otp/creds/${role}`, { ip: "127.0.0.1" })).lease_id;
  };
  const [first, second, neighbour] = [await issue("web"), await issue("web"), await issue("web2")];
  for (const name of ["Browse", "otp/", "creds/", "web/"]) await link(page, name).click();
  await expect(page.getByRole("cell", { name: "in 32 days" })).toHaveCount(2);
  await inspect(page, "access-leases");
  await link(page, first.split("/").at(-1)).click();
  await expect(fact(page, "Renewable")).toHaveText("No");
  await shoot(page, "access-lease");
  await confirm(page, "Revoke");
  await expect(page.getByRole("cell", { name: "in 32 days" })).toHaveCount(1);
  await expect(lookUp(first)).rejects.toThrow("invalid lease");
  await button(page, "Revoke all").click();
  await shoot(page, "access-leases-revoke");
  await field(page, "Type the name to confirm").fill("otp/creds/web");
  await button(page.getByRole("dialog"), "Revoke all").click();
  await expect(link(page, "web2/")).toBeVisible();
  await expect(lookUp(second)).rejects.toThrow("invalid lease");

  // This answer is made up, because a server needs minutes to give up a revocation.
  const leases = Array.from({ length: 20_000 }, (_, at) => ({
    lease_id: `db/creds/app/${at}`,
    error: "no connection",
  }));
  await page.route(/v1\/sys\/leases\?/, (route) => route.fulfill({ json: { data: { leases } } }));
  await visit(page, "leases?view=failed");
  await expect(page.getByText("1–50 of 20,000")).toBeVisible();
  await field(page, "Filter leases").fill("app/19999");
  await expect(page.locator("tbody tr")).toHaveText(["db/creds/app/19999no connection"]);
  await shoot(page, "access-leases-failed");

  await open(page, server, "leases", await server.tokenWith('path "otp/*" { capabilities = ["read"] }'));
  await field(page, "Lease ID").fill(ODD_NAME);
  await button(page, "Look up").click();
  await expect(page.getByRole("alert")).toContainText("invalid lease");
  // Only the leases of a database can be renewed. So this lease pretends to be renewable, and the server refuses.
  const { data } = await lookUp(neighbour);
  await page.route("**/v1/sys/leases/lookup", (route) =>
    route.fulfill({ json: { data: { ...data, renewable: true } } }),
  );
  await visit(page, `leases/${neighbour}`);
  await expect(button(page, "Renew")).toBeVisible();
  await expect(button(page, "Revoke")).toHaveCount(0);
  await confirm(page, "Renew");
  await expect(page.getByRole("dialog")).toContainText("not renewable");
});
