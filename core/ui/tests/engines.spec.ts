// Mounts, the pages that are generated for them, and the certificates of PKI.

import { execFileSync } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { expect, inspect, open, test } from "./support";
import { PROGRAM } from "./support/server";
import { controls } from "./support/tasks";

/** Takes the screenshots of a state whose parts other calls of `inspect` have checked already. */
const picture = (page, name) => process.env.SHOTS && inspect(page, name);

test("transit: enable, create a key, encrypt and decrypt with few rights, disable", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, follow, press, field, heading, command, result } = controls(page);
  await open(page, server, "engines");
  await expect(main.getByRole("link", { name: "secret/", exact: true })).toHaveAttribute("href", "#/secrets/secret/");
  await follow("Enable secrets engine");
  await main.getByRole("radio", { name: "transit" }).check();
  await field("Path").fill("team/keys");
  await expect(command).toHaveText("strongroom secrets enable -path=team/keys transit");
  await inspect(page, "engines-enable");
  await press("Enable");
  await follow("Advanced");
  await heading("No keys yet");
  await picture(page, "engines-collection-empty");
  await follow("New key");
  await field("Name").fill("orders");
  await press("Create");
  await follow("Edit");
  await field("Auto rotate period").fill("a month");
  await press("Save");
  await expect(main.getByText("Enter a duration")).toBeVisible();
  await field("Auto rotate period").fill("30d");
  await press("Save");
  await heading("orders");
  expect((await server.read("team/keys/keys/orders")).auto_rotate_period).toBe(30 * 86_400);
  await expect(main.getByRole("link", { name: "Encrypt" })).toBeVisible();
  await picture(page, "engines-item");

  const rules = ["keys/encrypt", "+/decrypt"].map((it) => `path "team/${it}/orders" { capabilities = ["update"] }`);
  await open(page, server, "engines/team/keys/", await server.tokenWith(rules.join("\n")));
  await follow("Advanced");
  await expect(main.getByRole("listitem").getByRole("link")).toHaveText(["Encrypt", "Decrypt"]);
  await expect(main.getByRole("link", { name: "Tune" })).toHaveCount(0);
  await follow("Encrypt");
  const text = "<b>grüße</b> שלום";
  await field("Key").fill("orders");
  await field("Plaintext").fill(text);
  await expect(command).toHaveText("strongroom write team/keys/encrypt/orders plaintext=@plaintext.base64");
  await press("Encrypt");
  const ciphertext = await result.getByText(/^vault:v1:/).textContent();
  await inspect(page, "engines-action");
  await expect(main.locator("datalist option[value=orders]")).toHaveCount(1);
  await field("Key").fill("other");
  await expect(result).toHaveCount(0);
  await follow("Actions");
  await follow("Decrypt");
  await field("Key").fill("orders");
  await field("Ciphertext").fill(ciphertext);
  await press("Decrypt");
  await expect(result).toContainText("As text");
  expect(await page.content()).not.toContain(Buffer.from(text).toString("base64"));
  await press("Show text");
  await expect(result).toContainText(text);

  const admin = await server.tokenWith('path "sys/mounts*" { capabilities = ["read", "update", "delete"] }');
  await open(page, server, "engines", admin);
  await expect(main.getByRole("link", { name: "Tune team/keys/" })).toBeVisible();
  await picture(page, "engines-list");
  await follow("Tune team/keys/");
  await press("Disable");
  await field("Type the name to confirm").fill("team/keys");
  await press("Disable");
  await heading("Secrets engines");
  expect(await server.read("sys/mounts")).not.toHaveProperty("team/keys/");
});

test("userpass: tune, and create, edit and delete a user", { tag: "@slow" }, async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, follow, press, confirm, field, heading, more, command } = controls(page);
  await server.write("sys/auth/userpass", { type: "userpass", config: { max_lease_ttl: "2h" } });
  await open(page, server, "auth");
  await follow("Tune userpass/");
  await field("Show on the login page").check();
  await more();
  await field("User lockout threshold").fill("7");
  await picture(page, "engines-tune");
  await press("Save");
  await expect(main.getByRole("row", { name: "userpass/" })).toContainText("Shown");
  const tuned = { listing_visibility: "unauth", max_lease_ttl: 7200, user_lockout_threshold: 7 };
  expect(await server.read("sys/auth/userpass/tune")).toMatchObject(tuned);
  await inspect(page, "engines-auth-list");

  await follow("Tune userpass/");
  await expect(field("User lockout threshold")).toHaveValue("7");
  await follow("userpass");
  await follow("New user");
  await field("Name").fill("ann");
  await field("Password").fill("correct horse");
  await field("Token policies").fill("reader, writer");
  await field("Token policies").press("Enter");
  await expect(field("Password")).toHaveAttribute("type", "password");
  await expect(command).toContainText("password=@password.txt token_policies=reader token_policies=writer");
  await picture(page, "engines-create");
  await press("Create");
  await follow("Edit");
  await field("Token TTL").fill("90m");
  await more();
  await field("Alias metadata: key 1").fill("db_password");
  await field("Alias metadata: value 1").fill("private");
  await expect(command).toHaveText("strongroom write auth/userpass/users/ann @alias_metadata.json token_ttl=90m");
  await field("Alias metadata: key 1").fill("__proto__");
  await field("Alias metadata: value 1").fill("it's <b>");
  await inspect(page, "engines-edit");
  const line = await command.textContent();
  await server.write("auth/userpass/users/ann", { token_num_uses: 9 });
  await press("Save");
  await heading("ann");
  const saved = await server.read("auth/userpass/users/ann");
  expect(saved).toMatchObject({ token_ttl: 5400, token_num_uses: 9, token_policies: ["reader", "writer"] });
  expect(Object.entries(saved.alias_metadata)).toEqual([["__proto__", "it's <b>"]]);
  await server.write("auth/userpass/login/ann", { password: "correct horse" });

  // The command of the form has the same effect.
  await server.write("auth/userpass/users/ann", { token_ttl: 1, alias_metadata: { other: "value" } });
  const env = { PROGRAM, HOME: servers.folder, VAULT_ADDR: server.address, VAULT_TOKEN: server.token };
  execFileSync("/bin/sh", ["-c", `strongroom() { "$PROGRAM" "$@"; }; ${line}`], { env });
  expect(JSON.stringify(await server.read("auth/userpass/users/ann"))).toBe(JSON.stringify(saved));

  await follow("Users");
  await follow("New user");
  await field("Name").fill("ann");
  await press("Create");
  await expect(main.getByRole("alert")).toContainText("already exists");
  page.once("dialog", (dialog) => dialog.accept());
  await follow("Cancel");
  await expect(main.getByRole("link", { name: "ann" })).toBeVisible();
  await picture(page, "engines-collection");
  await follow("ann");
  await press("Delete");
  await field("Type the name to confirm").fill("ann");
  await confirm("Delete");
  await heading("No users yet");
});

test("PKI: generate a root, issue, find and revoke a certificate", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, follow, press, confirm, field, heading, result } = controls(page);
  await server.write("sys/mounts/pki", { type: "pki", config: { max_lease_ttl: "3650d" } });
  await open(page, server, "engines/pki/");
  await heading("No certificates yet");
  await picture(page, "engines-certificates-empty");
  await follow("Advanced");
  await follow("Actions");
  await follow("Issuers generate root");
  await field("Exported").fill("internal");
  await field("Common name").fill("Example Root");
  await field("Key type").fill("ec");
  await field("TTL").fill("3000d");
  await press("Issuers generate root");
  await expect(result).toContainText("BEGIN CERTIFICATE");

  await server.write("pki/roles/web", { allowed_domains: "example.com", allow_subdomains: true, key_type: "ec" });
  await server.write("pki/issue/web", { common_name: "api.example.com", ttl: "90d" });
  await server.write("pki/issue/web", { common_name: "old.example.com", ttl: "1s" });
  await follow("pki");
  await follow("Advanced");
  await follow("Actions");
  await follow("Issue");
  await field("Role").fill("web");
  await field("Common name").fill("www.example.com");
  await field("TTL").fill("20d");
  await press("Issue");
  await expect(result.getByRole("button", { name: "Copy private key", exact: true })).toBeVisible();
  expect(await page.content()).not.toContain("PRIVATE KEY-----");
  await picture(page, "engines-issue");

  await expect
    .poll(async () => {
      const { key_info } = await server.read("pki/certs/detailed?list=true");
      return Object.values(key_info).some((it) => Date.parse(it.not_after) < Date.now());
    })
    .toBe(true);
  await follow("pki");
  const names = main.getByRole("table").getByRole("link");
  await expect(names).toHaveText(["www.example.com", "api.example.com", "Example Root", "old.example.com"]);
  await expect(main.getByRole("row", { name: "old.example.com" })).toContainText("Expired");
  await follow("www.example.com");
  await heading("www.example.com");
  await press("Revoke");
  await field("Type the name to confirm").fill("www.example.com");
  await confirm("Revoke");
  await expect(main.getByText("Revoked at")).toBeVisible();
  await picture(page, "engines-certificate");
  await follow("Certificates");
  await field("Order").selectOption("By name");
  await expect(names).toHaveText(["api.example.com", "Example Root", "old.example.com", "www.example.com"]);
  await inspect(page, "engines-certificates");
  await field("State").selectOption("Revoked");
  await page.reload();
  await expect(names).toHaveText(["www.example.com"]);
  await field("Filter by name or serial number").fill("api");
  await heading("No certificates match");

  const rules = 'path "pki/*" { capabilities = ["list", "read"] } path "pki/cert/*" { capabilities = ["deny"] }';
  await open(page, server, "engines/pki/", await server.tokenWith(rules));
  await expect(main.getByText("The list omits 4 certificates")).toBeVisible();
});

test("saving keeps other fields where a write resets them, and warns about write-only ones", async ({
  page,
  servers,
}) => {
  const server = await servers.dev();
  const { main, press, field, heading, visit } = controls(page);
  await server.write("sys/mounts/ssh", { type: "ssh" });
  await server.write("sys/mounts/pki", { type: "pki" });
  await server.write("pki/root/generate/internal", { common_name: "Root", key_type: "ec" });
  await server.write("sys/auth/jwt", { type: "jwt" });
  await open(page, server, "engines");
  const roles = {
    "ssh/roles/a": { key_type: "ca", allow_user_certificates: true, default_extensions: { "permit-pty": "" } },
    "pki/roles/a": { key_type: "ec", allowed_domains: "example.com", allow_subdomains: true, allow_localhost: false },
  };
  for (const [path, role] of Object.entries(roles)) {
    await server.write(path, role);
    await visit(`engines/${path}?edit=1`);
    await field("TTL").fill("1h");
    await server.write(path, { ...role, max_ttl: "5h" });
    const before = await server.read(path);
    await press("Save");
    await heading("a");
    expect(await server.read(path)).toEqual({ ...before, ttl: 3600 });
  }

  await server.write("pki/roles/b", { allowed_domains: "example.com" });
  await visit("engines/pki/roles/b?edit=1");
  await field("TTL").fill("1h");
  await press("Save");
  await expect(main.getByText("allowed_domains has no effect")).toBeVisible();

  const key = generateKeyPairSync("ec", { namedCurve: "P-256" }).publicKey.export({ type: "spki", format: "pem" });
  await visit("auth/jwt/config");
  await heading("Not configured yet");
  await picture(page, "engines-setting-empty");
  await visit("auth/jwt/config?edit=1");
  await field("Default role").fill("ci");
  await server.write("auth/jwt/config", { jwt_validation_pubkeys: [key] });
  const before = await server.read("auth/jwt/config");
  await press("Save");
  await expect(main.getByRole("dialog")).toContainText("can erase them: OIDC client secret");
  await press("Save anyway");
  await heading("Configuration");
  expect(await server.read("auth/jwt/config")).toEqual({ ...before, default_role: "ci" });
  await picture(page, "engines-setting");

  const writer = await server.tokenWith('path "ssh/roles/a" { capabilities = ["update"] }');
  await open(page, server, "engines/ssh/roles?new=1", writer);
  await field("Name").fill("a");
  await press("Create");
  await expect(main.getByRole("dialog")).toContainText("this can overwrite it");
});

test("a generated key is shown once, and a read that is an action waits for a click", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, follow, press, field, result } = controls(page);
  await server.write("sys/mounts/totp", { type: "totp" });
  const reads = [];
  page.on("request", (request) => request.url().includes("/v1/totp/code/") && reads.push(request.method()));
  await open(page, server, "engines/totp/keys?new=1");
  await field("Name").fill("mail");
  await field("Generate").check();
  await field("Issuer").fill("Example");
  await field("Account name").fill("ann");
  await press("Create");
  await main.getByText("Show barcode").click();
  await expect(main.getByRole("img", { name: "barcode" })).toBeVisible();
  await follow("Continue");
  await follow("Code");
  await expect(field("Code")).toBeVisible();
  await press("Get");
  await press("Show code");
  await expect(result).toContainText(/\d{6}/);
  expect(reads).toEqual(["GET"]);
});

test("each type of the catalog has pages", { tag: "@slow" }, async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, heading, visit } = controls(page);
  const { secret, auth } = await server.read("sys/internal/ui/mount-types");
  const mounts = [
    ...secret.filter((it) => it !== "kv").map((it) => ["engines", it]),
    ...auth.map((it) => ["auth", it]),
  ];
  expect(mounts.length).toBeGreaterThan(2);
  await open(page, server, "engines");
  for (const [section, type] of mounts) {
    await server.write(`sys/${section === "auth" ? "auth" : "mounts"}/${type}`, { type });
    await visit(`${section}/${type}/`);
    await heading(type);
    await expect(main.getByRole("heading", { name: /^No .* yet$/ })).toBeVisible();
    if (/database|ssh|transit/.test(type)) await main.getByRole("link", { name: "Advanced" }).press("Enter");
    if (type === "pki") await main.getByRole("link", { name: "Roles" }).press("Enter");
    await main.getByRole("link", { name: /^New / }).press("Enter");
    await expect(main.locator(".generated-field").first()).toBeVisible();
    await expect(main.getByRole("alert")).toHaveCount(0);
  }
});

test("a mount with thousands of certificates is listed whole", { tag: "@slow" }, async ({ page, servers }) => {
  test.slow();
  const server = await servers.dev();
  const { main, field } = controls(page);
  await server.write("sys/mounts/pki", { type: "pki" });
  await server.write("pki/root/generate/internal", { common_name: "Root", key_type: "ec" });
  await server.write("pki/roles/any", { allow_any_name: true, key_type: "ec", ttl: "1h" });
  for (let first = 0; first < 2100; first += 20) {
    const names = Array.from({ length: 20 }, (_, index) => `host-${first + index}.example.com`);
    await Promise.all(names.map((common_name) => server.write("pki/issue/any", { common_name })));
  }
  await open(page, server, "engines/pki/");
  await expect(main.getByText("1–50 of 2,101")).toBeVisible();
  await field("Filter by name or serial number").fill("host-2099.");
  await expect(main.getByRole("table").getByRole("link")).toHaveText(["host-2099.example.com"]);
});
