// The generated pages for mounts of Vault's plugins, which `tests/run tools` builds.

import { createHash } from "node:crypto";
import { existsSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, open, test } from "./support";
import { shoot, typeName } from "./support/access";
import { controls } from "./support/tasks";

function stanza(name, program) {
  const found = process.env.PATH.split(":")
    .map((folder) => join(folder, program))
    .find(existsSync);
  expect(found, `${program} is not in PATH; run tests/run tools`).toBeDefined();
  const sha256 = createHash("sha256").update(readFileSync(found)).digest("hex");
  return `plugin "secret" "${name}" {\npath = "${realpathSync(found)}"\nsha256 = "${sha256}"\n}\n`;
}

test("mounts of external plugins have generated pages @slow", async ({ page, servers }) => {
  const config = join(servers.folder, "plugins.hcl");
  writeFileSync(config, stanza("probe", "vault-plugin-probe") + stanza("ldap", "vault-plugin-secrets-openldap"), {
    mode: 0o600,
  });
  const server = await servers.dev(`-config=${config}`);
  const { main, follow, press, confirm, field, heading, visit, command, result } = controls(page);
  await open(page, server, "engines?new=1");
  await main.getByRole("radio", { name: "probe" }).check();
  await press("Enable");
  await follow("Actions");
  await expect(main.getByRole("link", { name: "Creds" })).toBeVisible();
  await follow("Keys");
  await field("Name").fill("a");
  await field("Value").fill("stored");
  await press("Submit");
  await expect(result).toContainText("Done");
  await press("Get");
  await expect(result).toContainText("stored");
  await press("Delete");
  await typeName(page, "a");
  await confirm("Delete");
  await expect(result).toContainText("Done");
  await expect(server.read("probe/keys/a")).rejects.toThrow("404");

  await server.write("sys/mounts/ldap", { type: "ldap" });
  await visit("engines/ldap/config?edit=1");
  await field("URL").fill("ldap://127.0.0.1:1");
  await field("Bind DN").fill("cn=admin");
  await field("Bind password").fill("hunter2");
  await expect(command).toContainText("bindpass=@bindpass.txt");
  await shoot(page, "plugin-config");
  await press("Save");
  await heading("Configuration");
  expect((await server.read("ldap/config")).binddn).toBe("cn=admin");
  await visit("engines/ldap/?tab=actions");
  await expect(main.getByRole("link", { name: "Rotate root" })).toBeVisible();
  await expect(main.getByRole("listitem").filter({ hasText: "List all" })).toHaveCount(0);
  await shoot(page, "plugin-actions");
  await follow("Roles");
  await follow("New role");
  await field("Name").fill("web");
  const ldif = "dn: cn={{.Username}},dc=example\nchangetype: delete";
  await shoot(page, "plugin-role");
  await field("Creation ldif").fill(ldif);
  await field("Deletion ldif").fill(ldif);
  await press("Create");
  await heading("web");
  expect((await server.read("ldap/role/web")).creation_ldif).toBe(ldif);
});
