// Policies: editing, errors at their lines, conflicts, and explanations.

import { expect, inspect, open, openByLogin, test } from "./support";
import { addPolicy, button, confirm, field, link, ODD_NAME, shoot, visit } from "./support/access";

const RULES = `# The team's applications.
path "secret/data/team/*" {
  capabilities = ["read", "update"]
}

path "secret/data/team/billing" {
  capabilities = ["deny"]
}
`;

test("a policy is created, corrected, saved despite a conflict, and deleted", async ({ page, servers }) => {
  const server = await servers.dev();
  const name = `team/${ODD_NAME}`;
  const path = `sys/policies/acl/team/${encodeURIComponent(ODD_NAME)}`;
  const [rules, dialog] = [field(page, "Rules"), page.getByRole("dialog")];
  await open(page, server, "policies");
  await expect(link(page, "default")).toBeVisible();
  await shoot(page, "access-policies-empty");
  await link(page, "New policy").click();
  await field(page, "Name").fill("Default");
  await button(page, "Create policy").click();
  await expect(page.getByRole("alert")).toContainText("A policy with this name already exists");

  await field(page, "Name").fill(name);
  for (const [from, to, message] of [
    ['"deny"]', '"deny"', /Line 8: .*error parsing list/],
    ['capabilities = ["deny"]', "rights = 1", /Line 7: .*invalid key "rights"/s],
    ["billing", "{{billing", /Line 6: .*policy templating/],
    ['"deny"', '"on line 1"', /Line 7: .*invalid capability/],
    ['"deny"]', '"read"]\nmin_wrapping_ttl = "long"', /Line 8: .*min_wrapping_ttl/],
  ]) {
    await rules.fill(RULES.replace(from, to));
    await button(page, "Create policy").click();
    await expect(page.getByRole("alert")).toContainText(message);
  }
  await expect(rules).toBeFocused();
  await inspect(page, "access-policy-error");
  await rules.fill(RULES);
  await button(page, "Create policy").click();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText(name);
  expect((await server.read(path)).policy).toBe(RULES);

  await link(page, "Edit").click();
  await rules.fill(RULES.replace('"update"', '"lisst"'));
  await button(page, "Review changes").click();
  await expect(page.getByRole("alert")).toContainText("Line 3");
  await expect(rules).toBeFocused();
  const mine = RULES.replace('"update"', '"list"');
  await rules.fill(mine);
  await server.write(path, { policy: `${RULES}# theirs\n`, ttl: "48h", allow_slashes_in_identity_templates: true });
  const theirs = await server.read(path);
  await confirm(page, "Review changes", { verb: "Save policy" });
  await expect(dialog).toContainText("Not saved: the policy was changed");
  await expect(dialog.locator(".removed")).toContainText(['"update"', "# theirs"]);
  expect(await server.read(path)).toEqual(theirs);
  await shoot(page, "access-policy-conflict");
  await button(dialog, "Save policy").click();
  await expect(page.getByText("Version 3")).toBeVisible();
  const kept = { expiration: theirs.expiration, allow_slashes_in_identity_templates: true };
  expect(await server.read(path)).toMatchObject({ policy: mine, ...kept });

  await link(page, "Policies").click();
  await expect(link(page, name)).toBeVisible();
  await shoot(page, "access-policies");
  await field(page, "Filter policies").fill("100%#");
  await expect(link(page, "default")).toHaveCount(0);
  await link(page, name).click();
  await confirm(page, "Delete", { typed: name });
  await expect(link(page, "default")).toBeVisible();
  await expect(server.read(path)).rejects.toThrow("404");

  const newToken = () => server.tokenOf("ada", 'path "sys/policies/acl/team-*" { capabilities = ["update"] }');
  const token = await newToken();
  await openByLogin(page, server, "policies", token);
  await link(page, "New policy").click();
  await field(page, "Name").fill("team-web");
  await rules.fill(mine);
  const area = await rules.elementHandle();
  await server.write("auth/token/revoke", { token });
  // A request in the background may have ended the session already, which removes the page.
  await area.evaluate(({ form }) => form.requestSubmit());
  const login = page.getByRole("dialog", { name: "Log in again" });
  await login.locator("input[type=password]").fill(await newToken());
  await button(login, "Log in").click();
  await expect(rules).toHaveValue(mine);
});

test("an explanation links to the deciding rule, and a token sees only what it may use", { tag: "@slow" }, async ({
  page,
  servers,
}) => {
  const server = await servers.dev();
  await server.write("sys/policies/acl/team", { policy: RULES });
  const { id } = (await server.write("identity/entity", { name: "ada" })).data;
  await server.write("identity/group", { name: "staff", policies: ["team"], member_entity_ids: [id] });
  const { auth } = await server.write("auth/token/create", { policies: ["team"] });
  const explain = async (subject, fields) => {
    await field(page, "For").selectOption(subject);
    for (const [label, value] of Object.entries(fields)) await field(page, label).fill(value);
    await button(page, "Explain").click();
  };
  await open(page, server, "policies/explain");
  await expect(field(page, "Path")).toBeVisible();
  await shoot(page, "access-explain-empty");
  await explain("Another token", { Path: "secret/data/team/db", Accessor: auth.client_token });
  await expect(page.getByRole("alert")).toContainText("invalid accessor");
  expect(page.url()).not.toContain(auth.client_token);
  await explain("Another token", { Accessor: auth.accessor });
  await expect(page.getByText("Allowed: read on secret/data/team/db")).toBeVisible();

  await field(page, "For").selectOption("Policies");
  await expect(page.getByText("Allowed: read on")).toHaveCount(0);
  await addPolicy(page, "team");
  await field(page, "Operation").selectOption("delete");
  await button(page, "Explain").click();
  await expect(page.getByText("Lacks the capability", { exact: true })).toBeVisible();
  await expect(page.locator(".command")).toHaveText(
    "strongroom policy explain -policy=team delete secret/data/team/db",
  );

  await button(page, "Remove team").click();
  await explain("An entity", { Path: "secret/data/team/billing", Entity: "ada" });
  await expect(page.getByRole("row", { name: "team, line 6" })).toContainText("group staffDenies");
  await inspect(page, "access-explain");
  await link(page, "team, line 6").click();
  await expect(page.locator(".policy-mark")).toHaveAttribute("data-line", "6");
  await shoot(page, "access-policy");
  await visit(page, "policies/who?path=secret/data/team/db");
  await expect(page.getByRole("row", { name: "team, line 2" })).toContainText(/read, update\s*staff/);
  await shoot(page, "access-who");

  await open(
    page,
    server,
    "policies",
    await server.tokenWith('path "sys/policies/acl/default" { capabilities = ["read"] }'),
  );
  await expect(page.getByText("Only the policies attached to it")).toBeVisible();
  await expect(link(page, "default")).toBeVisible();
  await expect(page.getByRole("link", { name: /^(New policy|Who has access|rules-)/ })).toHaveCount(0);
  await link(page, "Explain a request").click();
  await explain("My token", { Path: "secret/data/team/db" });
  await expect(page.getByText("Denied: read on secret/data/team/db")).toBeVisible();
  await expect(page.getByRole("option", { name: "Another token" })).toHaveCount(0);
});
