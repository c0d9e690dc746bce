// Entities with their aliases, and groups with their members.

import { expect, inspect, open, test } from "./support";
import { addPolicy, button, confirm, fact, field, link, ODD_NAME, shoot, visit } from "./support/access";

test("an entity gets an alias and a group, and neither replaces an existing one", { tag: "@slow" }, async ({
  page,
  servers,
}) => {
  const server = await servers.dev();
  const [dialog, title] = [page.getByRole("dialog"), page.getByRole("heading", { level: 1 })];
  await server.write("sys/auth/userpass", { type: "userpass" });
  const mount_accessor = (await server.read("sys/auth"))["userpass/"].accessor;
  await open(page, server, "entities");
  await expect(page.getByText("No entities yet")).toBeVisible();
  await shoot(page, "access-entities-empty");
  const other = (await server.write("identity/entity", { name: "build" })).data.id;
  await server.write("identity/entity-alias", { name: "ci", mount_accessor, canonical_id: other });

  await link(page, "New entity").click();
  await field(page, "Name").fill("Build");
  await addPolicy(page, "default");
  await field(page, "Key 1").fill("__proto__");
  await field(page, "Value 1").fill("12345678901234567890");
  await button(page, "Create entity").click();
  await expect(page.getByRole("alert")).toContainText("This name belongs to another entity");
  await field(page, "Name").fill(ODD_NAME);
  await inspect(page, "access-entity-new");
  await button(page, "Create entity").click();
  await expect(title).toHaveText(ODD_NAME);
  await expect(fact(page, "__proto__")).toHaveText("12345678901234567890");
  await expect(fact(page, "Policies")).toHaveText("default");
  const id = await fact(page, "ID").locator("bdi").textContent();
  await confirm(page, "Add alias", { fields: { Name: "CI" } });
  await expect(dialog).toContainText("This alias belongs to the entity build");
  await shoot(page, "access-alias-new");
  await field(dialog, "Name").fill("ada");
  await button(dialog, "Add alias").click();
  await expect(page.getByRole("row", { name: "ada auth/userpass/" })).toBeVisible();

  await visit(page, "groups");
  await expect(page.getByText("No groups yet")).toBeVisible();
  await shoot(page, "access-groups-empty");
  await link(page, "New group").click();
  await field(page, "Name").fill("staff");
  await button(page, "Create group").click();
  await expect(page.getByText("No members")).toBeVisible();
  await shoot(page, "access-group-empty");
  // Another administrator adds a member while the page is open.
  await server.write("identity/group/name/staff", { member_entity_ids: [other] });
  await confirm(page, "Add member", { fields: { "Name or ID": ODD_NAME } });
  await expect(link(page, "build")).toBeVisible();
  await shoot(page, "access-group");
  await confirm(page, "Remove build", { verb: "Remove" });
  await expect(link(page, "build")).toHaveCount(0);
  expect((await server.read("identity/group/name/staff")).member_entity_ids).toEqual([id]);
  await link(page, ODD_NAME).click();
  await expect(fact(page, "Member of")).toHaveText("staff");
  await inspect(page, "access-entity");

  await link(page, "Edit").click();
  await button(page, "Remove default").click();
  await button(page, "Remove pair 1").click();
  await field(page, "Disabled").check();
  await server.write(`identity/entity/id/${id}`, { name: "ada" });
  await button(page, "Save entity").click();
  await expect(page.getByText("This entity is disabled")).toBeVisible();
  await expect(title).toHaveText("ada");
  await expect(fact(page, "Policies")).toHaveText("None");
  await expect(fact(page, "__proto__")).toHaveCount(0);
  await confirm(page, "Delete the alias ada", { verb: "Delete", typed: "ada" });
  await expect(page.getByText("No aliases")).toBeVisible();
  await confirm(page, "Delete", { typed: "ada" });
  await expect(link(page, "build")).toBeVisible();
  await expect(link(page, "ada")).toHaveCount(0);
  await shoot(page, "access-entities");

  await visit(page, "groups/new");
  await field(page, "Name").fill("admins");
  await field(page, "Type").selectOption("external");
  await button(page, "Create group").click();
  await confirm(page, "Add alias", { fields: { Name: "cn-admins" } });
  await expect(page.getByRole("row", { name: "cn-admins auth/userpass/" })).toBeVisible();
  await expect(page.getByRole("button", { name: /^Add/ })).toHaveCount(0);
  await link(page, "Groups").click();
  await expect(link(page, "admins")).toBeVisible();
  await shoot(page, "access-groups");

  const reader = await server.tokenWith(`path "identity/*" { capabilities = ["read", "list"] }
    path "identity/entity/id/*" { capabilities = ["read", "delete"] }`);
  await open(page, server, `entities/id/${other}`, reader);
  await expect(button(page, "Delete")).toBeVisible();
  await expect(link(page, "Edit").or(page.getByRole("button", { name: "alias" }))).toHaveCount(0);
  await link(page, "Entities").click();
  await expect(page.getByRole("alert")).toContainText("Permission denied");
});

test("all tokens of an entity are revoked in one step", async ({ page, servers }) => {
  const server = await servers.dev();
  await server.write("auth/token/roles/people", { allowed_entity_aliases: "*", orphan: true });
  const create = async (entity_alias) =>
    (await server.write("auth/token/create/people", { entity_alias, policies: ["default"] })).auth;
  const other = await create("bob");
  const { entity_id } = await create("ada");
  // One request revokes at most 100 tokens.
  await Promise.all(Array.from({ length: 100 }, () => create("ada")));
  // The warning of the first page must outlast the later pages.
  await page.route("**/v1/auth/token/revoke-entity", async (route) => {
    const json = await (await route.fetch()).json();
    await route.fulfill({ json: json.data.next ? { ...json, warnings: ["From the first page."] } : json });
  });

  await open(page, server, `entities/id/${entity_id}`);
  await confirm(page, "Revoke tokens");
  await expect(page.getByText("Revoked 101 tokens")).toBeVisible();
  await expect(page.getByText("The entity is enabled, so it can log in again")).toBeVisible();
  await expect(page.getByText("From the first page.")).toBeVisible();
  const left = (entity) => server.write("auth/token/revoke-entity", { entity, dry_run: true });
  expect((await left(entity_id)).data.tokens).toEqual([]);
  expect((await left(other.entity_id)).data.tokens).toHaveLength(1);

  const withoutSudo = await server.tokenWith('path "*" { capabilities = ["read", "update", "delete"] }');
  await open(page, server, `entities/id/${entity_id}`, withoutSudo);
  await expect(button(page, "Delete")).toBeVisible();
  await expect(button(page, "Revoke tokens")).toHaveCount(0);
});
