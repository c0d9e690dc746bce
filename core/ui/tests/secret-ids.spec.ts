// The table of secret IDs on the page of an application.

import { expect, inspect, open, openByLogin, test } from "./support";
import { controls } from "./support/tasks";

const rowsOf = (page) => page.getByRole("table", { name: "Secret IDs" }).locator("tbody tr");

test("secret IDs in a namespace: create, revoke, and a token that may only list", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, press, confirm, fact } = controls(page);
  const role = "auth/approle/role/Shop.v2";
  const rows = rowsOf(page);
  await server.write("sys/namespaces/team");
  await server.write("team/sys/auth/approle", { type: "approle" });
  await server.write(`team/${role}`, { role_id: "shop" });
  const old = (await server.write(`team/${role}/secret-id`, { ttl: "5h", num_uses: 3, metadata: '{"host":"a"}' })).data;
  const logIn = () => server.write("team/auth/approle/login", { role_id: "shop", secret_id: old.secret_id });
  await logIn();

  await open(page, server, `${role}?ns=team`);
  await expect(rows.getByRole("cell")).toHaveText([
    old.secret_id_accessor,
    /now|ago/,
    "in 5 h",
    "2",
    "host=a",
    "Revoke",
  ]);
  await expect(main.getByRole("link", { name: "Revoke a secret ID by accessor" })).toBeHidden();
  await press("New secret ID");
  await expect(rows).toHaveText([/New.*NeverUnlimited/, /in 5 h/]);
  await inspect(page, "secret-ids");

  await rows.first().getByRole("button").click();
  await confirm("Revoke");
  await expect(rows).toHaveText([/in 5 h/]);
  await expect(fact("Secret ID")).toHaveCount(0);

  const policy = 'path "auth/approle/role/+/secret-id/" {\ncapabilities = ["list"]\npagination_limit = 5\n}';
  await server.write("team/sys/policies/acl/lister", { policy });
  const lister = (await server.write("team/auth/token/create", { policies: ["lister"] })).auth.client_token;
  await openByLogin(page, server, `${role}?ns=team`, lister);
  await expect(rows.getByRole("cell")).toHaveText([old.secret_id_accessor]);
  await expect(main).toContainText(`It needs update on ${role}/secret-id-accessor/destroy`);

  await open(page, server, `${role}?ns=team`);
  await press(`Revoke ${old.secret_id_accessor}`);
  await confirm("Revoke");
  await expect(main).toContainText("This role has no secret IDs");
  await expect(logIn()).rejects.toThrow("400");
});

test("a revocation that fails late shows its error", async ({ page, servers }) => {
  const server = await servers.dev();
  const { press } = controls(page);
  const role = "auth/approle/role/shop";
  await server.write("sys/auth/approle", { type: "approle" });
  await server.write(role);
  const { secret_id_accessor } = (await server.write(`${role}/secret-id`)).data;
  await open(page, server, role);

  const held = new Promise((resolve) => page.route("**/secret-id-accessor/destroy", resolve));
  const dialog = page.getByRole("dialog");
  await press(`Revoke ${secret_id_accessor}`);
  await dialog.getByRole("button", { name: "Revoke" }).click();
  const route = await held;
  await expect(dialog.getByRole("button", { name: "Cancel" })).toBeDisabled();
  await page.keyboard.press("Escape");

  await server.write(`${role}/secret-id-accessor/destroy`, { secret_id_accessor });
  await route.continue();
  await expect(dialog).toContainText("failed to find accessor entry");
  await dialog.getByRole("button", { name: "Cancel" }).click();
  await expect(dialog).toBeHidden();
});

test("of many secret IDs, only those on the screen are looked up", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, press, field } = controls(page);
  await server.write("sys/auth/approle", { type: "approle" });
  await server.write("auth/approle/role/ci");
  const create = () => server.write("auth/approle/role/ci/secret-id");
  for (let batch = 0; batch < 91; batch++) await Promise.all(Array.from({ length: 11 }, create));
  const last = (await server.read("auth/approle/role/ci/secret-id?list=true")).keys.at(-1);
  const lookups = [];
  page.on("request", (request) => request.url().endsWith("accessor/lookup") && lookups.push(request));

  await open(page, server, "auth/approle/role/ci");
  await expect(rowsOf(page).filter({ hasText: "Never" })).toHaveCount(10);
  expect(lookups).toHaveLength(10);

  await field("Filter by accessor").fill(last);
  await expect(main).toContainText("No accessor matches");
  await press("Load more");
  await expect(rowsOf(page)).toContainText([last]);
});
