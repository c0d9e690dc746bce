// The two spellings of a path in KV version 2: `secret/app` in the CLI, and `secret/data/app` in the API.

import { expect, inspect, open, test } from "./support";
import { controls } from "./support/tasks";

const grant = (pattern) => `path "secret/${pattern}" { capabilities = ["read"] }`;

test("the policy editor and the server warn of the same rules", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, field } = controls(page);
  const wrong = ["app", "app*", "app/+", "config/*", "database/*", "{{identity.entity.id}}/*"];
  const right = ["", "*", "+/app", "d*", "data", "data/*", "subkeys/a", "config", "conf*"];
  await open(page, server, "policies/new");

  for (const pattern of [...wrong, ...right]) {
    const isWrong = wrong.includes(pattern);
    await field("Rules").fill(grant(pattern));
    await expect(main.getByText("Line 1 matches no secret"), pattern).toHaveCount(Number(isWrong));

    const response = await page.request.put(`${server.address}/v1/sys/policies/acl/app`, {
      headers: { "X-Vault-Token": server.token },
      data: { policy: grant(pattern) },
    });
    expect(response.status(), pattern).toBe(204);
    expect("x-strongroom-warning" in response.headers(), pattern).toBe(isWrong);
  }
});

test("a path without data/ shows who can read the secret, and gets no green verdict", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, visit, command } = controls(page);
  await server.write("sys/policies/acl/reader", { policy: grant("data/app") });
  await server.write("sys/policies/acl/stray", { policy: grant("app") });

  await open(page, server, "policies/who?path=secret/app");
  await expect(main.locator(".notice.warning")).toContainText("Showing access to secret/data/app");
  await expect(main.locator("tbody tr")).toHaveText([/^reader, line 1/]);
  await expect(main).toContainText('Policy "stray", line 1');
  await expect(command).toHaveText("strongroom policy explain -who secret/data/app");
  await inspect(page, "access-who-kv");

  await visit("policies/explain?path=secret/app&for=policies&policy=stray");
  await expect(main.locator(".notice.warning")).toContainText("Explain secret/data/app instead");
  await expect(main.locator(".notice.good")).toHaveCount(0);
});

test("the access to a secret includes who can destroy it", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, visit } = controls(page);
  const rule = (pattern, capability) => `path "secret/${pattern}" { capabilities = ["${capability}"] }\n`;
  const policies = {
    cleaner: rule("metadata/*", "delete") + rule("destroy/app", "update"),
    guarded: rule("*", "update") + rule("data/app", "deny"),
    lister: rule("metadata/*", "list"),
    reader: rule("data/app", "read"),
  };
  for (const [name, policy] of Object.entries(policies)) await server.write(`sys/policies/acl/${name}`, { policy });
  await server.write("identity/group", { name: "janitors", policies: ["cleaner"] });

  await open(page, server, "policies/who?path=secret/data/app");
  await expect(main.getByRole("table", { name: "Destruction" }).locator("tbody tr")).toHaveText([
    /^cleaner, line 2cleaner, line 1destroy versions, delete with all versions\s*janitors/,
    /^guarded, line 2\s*Denies/,
  ]);
  await inspect(page, "access-who-destroys");

  await visit("policies/who?path=sys/mounts");
  await expect(main.getByText("No policy has a rule for this path")).toBeVisible();
  await expect(main.getByText("Who can destroy the secret")).toHaveCount(0);
});
