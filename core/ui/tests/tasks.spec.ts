// The pages for tasks, with their defaults, as an administrator who is not root.

import { execFileSync } from "node:child_process";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, inspect, open, test } from "./support";
import { shoot, typeName } from "./support/access";
import { PROGRAM } from "./support/server";
import { controls, openAsAdmin } from "./support/tasks";

const daysOf = (certificate) => Math.round((Date.parse(certificate.validTo) - Date.now()) / 86_400_000);

test("PKI: create a CA, issue, read the chain, revoke, and delete all issuers", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, follow, press, confirm, field, heading, download, fact } = controls(page);
  await server.write("sys/mounts/pki", { type: "pki" });
  await openAsAdmin(page, server, "engines/pki/");
  await follow("Create a CA");
  await field("Domain").fill("10.0.0.5");
  await press("Create CA");
  await expect(main.getByRole("alert")).toContainText("not an IP address");
  await field("Domain").fill("example.com");
  await inspect(page, "pki-setup");
  await page.route("**/set-signed", (route) => route.abort(), { times: 1 });
  await press("Create CA");
  await expect(main.getByRole("alert")).toContainText("is not responding");
  await shoot(page, "pki-setup-failed");
  await server.write("pki/roles/server", { allowed_domains: "other.example" });
  await press("Continue");
  await expect(main.getByRole("alert")).toContainText("The role server already exists");
  expect((await server.read("pki/roles/server")).allowed_domains).toEqual(["other.example"]);
  await server.call("DELETE", "pki/roles/server");
  await press("Continue");
  const root = new X509Certificate(await download("Download root"));
  await expect(main.locator(".notice.warning")).toHaveCount(0);
  await shoot(page, "pki-ready");
  expect((await server.read("pki-root/issuers?list=true")).keys).toHaveLength(1);

  await follow("Issue a certificate");
  await field("Common name").fill("www.example.com");
  await field("SANs").fill("a.example.com, b.example.com");
  await shoot(page, "pki-issue");
  await press("Issue");
  const pems = (await download("Certificate with chain")).match(/-----BEGIN[^-]+-----[^-]+-----END[^-]+-----/g);
  const [leaf, intermediate] = pems.map((pem) => new X509Certificate(pem));
  expect([leaf, intermediate, root].map(daysOf)).toEqual([30, 1825, 3650]);
  expect([leaf.verify(intermediate.publicKey), intermediate.verify(root.publicKey)]).toEqual([true, true]);
  expect(leaf.checkPrivateKey(createPrivateKey(await download("Private key")))).toBe(true);
  expect(leaf.checkHost("b.example.com")).toBeDefined();
  expect(leaf.infoAccess).toContain(`${server.address}/v1/pki/ocsp`);
  expect(await page.content()).not.toContain("PRIVATE KEY-----");
  await shoot(page, "pki-issued");

  await press("Issue another");
  await main.getByText("Use my own key").click();
  const request = await server.write("pki-root/intermediate/generate/internal", {
    common_name: "own.example.com",
    alt_names: "a.example.com,b.example.com",
    key_type: "ec",
  });
  await field("Signing request").fill(request.data.csr);
  await field("Common name").fill("own.example.com");
  await press("Issue");
  expect(new X509Certificate(await download("Certificate")).subject).toBe("CN=own.example.com");
  await expect(fact("Private key")).toHaveCount(0);

  await follow("Done");
  await follow("www.example.com");
  await press("Revoke");
  await typeName(page, "www.example.com");
  await confirm("Revoke");
  await expect(main.getByText("Revoked at")).toBeVisible();
  await follow("pki");
  await follow("Issuers");
  // The rows of the certificates also name their issuer, and may still be on the screen.
  await expect(main.getByRole("row", { name: "Issuing CA" }).filter({ hasText: "Default" })).toBeVisible();
  await shoot(page, "pki-issuers");
  await follow("example.com Issuing CA");
  await expect(fact("Signed by")).toHaveText("CN=example.com Root CA");
  await expect(fact("Key")).toHaveText("ECDSA P-256");
  await expect(fact("Valid until").locator("time")).toHaveAttribute(
    "datetime",
    new Date(intermediate.validTo).toISOString(),
  );
  await expect(main.getByRole("table", { name: "Chain" }).getByRole("row")).toContainText([
    "Certificate",
    "Issuing CA",
    "Self-signed",
  ]);
  await inspect(page, "pki-issuer");

  await follow("pki");
  await follow("Advanced");
  await follow("Actions");
  await expect(main.getByRole("listitem").filter({ hasText: "Delete all issuers and keys" })).toContainText(
    "Destructive",
  );
  await shoot(page, "pki-actions");
  await follow("Delete all issuers and keys");
  await press("Delete");
  const dialog = page.getByRole("dialog", { name: "Delete all issuers and keys in pki?" });
  await typeName(page, "pk");
  await field("Type the name to confirm").press("Enter");
  await expect(dialog.getByRole("button", { name: "Delete" })).toBeDisabled();
  await inspect(page, "pki-delete-all");
  expect((await server.read("pki/issuers?list=true")).keys).toHaveLength(2);
  await typeName(page, "pki");
  await confirm("Delete");
  await expect(dialog).toBeHidden();
  await follow("pki");
  await follow("Issuers");
  await heading("No issuers yet");
});

test("PKI: an existing root signs a further intermediate, and missing rights stop the flow early @slow", async ({
  page,
  servers,
}) => {
  const server = await servers.dev();
  const { main, follow, press, field, fact, visit } = controls(page);
  await server.write("sys/mounts/pki", { type: "pki" });
  await server.write("pki/root/generate/internal", { common_name: "Old", key_type: "ec" });
  await server.write("sys/mounts/pki-top", { type: "pki", config: { max_lease_ttl: "40000d" } });
  const top = await server.write("pki-top/root/generate/internal", {
    common_name: "Töp",
    organization: "Org",
    ttl: "1000d",
  });
  await open(
    page,
    server,
    "engines/pki/?task=setup",
    await server.tokenWith('path "pki/*" { capabilities = ["read", "update"] }'),
  );
  await field("Domain").fill("example.com");
  await press("Create CA");
  await expect(main.getByRole("alert")).toContainText(
    "Nothing was changed. Your token cannot write to sys/mounts/pki-root",
  );

  await openAsAdmin(page, server, "engines/pki/?task=setup");
  await field("Domain").fill("example.com");
  await field("Root CA").selectOption("pki-top/");
  await press("Create CA");
  await expect(main.getByRole("alert")).toContainText("expires within 5 years");
  await field("Intermediate validity (years)").fill("2");
  await press("Create CA");
  await expect(main.getByText("The CA is ready")).toBeVisible();
  const { data } = await server.write("pki/issue/server", { common_name: "example.com" });
  expect(new X509Certificate(data.certificate).issuer).toBe("CN=example.com Issuing CA");
  await visit("engines/pki/issuers");
  await follow("example.com Issuing CA");
  await press("Make default");
  await press("Make default");
  await expect(main.getByText("Default", { exact: true })).toBeVisible();
  await visit("engines/pki-top/issuer/default");
  await expect(fact("Subject")).toHaveText("CN=Töp, O=Org");
  await expect(fact("Key")).toHaveText("RSA 2048");
  await expect(fact("Serial number")).toContainText(top.data.serial_number);
});

test("PKI: a signer whose chain has no root offers none @slow", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, press, field } = controls(page);
  for (const name of ["pki", "pki-top", "pki-middle"])
    await server.write(`sys/mounts/${name}`, { type: "pki", config: { max_lease_ttl: "4000d" } });
  // With the same name, only the key identifiers show that the signer is no root.
  const names = { common_name: "Same", key_type: "ec" };
  await server.write("pki-top/root/generate/internal", { ...names, ttl: "4000d" });
  const { csr } = (await server.write("pki-middle/intermediate/generate/internal", names)).data;
  const { certificate } = (await server.write("pki-top/root/sign-intermediate", { csr, ttl: "3000d" })).data;
  await server.write("pki-middle/intermediate/set-signed", { certificate });
  await openAsAdmin(page, server, "engines/pki/?task=setup");
  await field("Domain").fill("example.com");
  await field("Root CA").selectOption("pki-middle/");
  await press("Create CA");
  await expect(main.getByText("The signing CA's chain has no root")).toBeVisible();
  await expect(main.getByRole("button", { name: "Download root" })).toHaveCount(0);
});

test("an application gets access, and its login command works", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, follow, press, field, download, fact, command } = controls(page);
  for (const name of ["shop", "shop2"]) await server.write(`secret/data/apps/${name}/db`, { data: { password: name } });
  await openAsAdmin(page, server, "secrets");
  await page.getByRole("link", { name: "Applications" }).click();
  await expect(main.getByText("No applications yet")).toBeVisible();
  await follow("New application");
  await field("Application").fill("default");
  await press("Create application");
  await expect(main.getByRole("alert")).toContainText("The policy default already exists");
  await field("Application").fill("shop");
  await field("Folder").fill("apps/+");
  await press("Create application");
  await expect(main.getByRole("alert")).toContainText("cannot contain *, +");
  await field("Folder").fill("");
  await page.route("**/auth/approle/role/shop", (route) => route.abort(), { times: 1 });
  await press("Create application");
  await expect(main.getByRole("alert")).toContainText("is not responding");
  await server.write("auth/approle/role/shop", { token_policies: "other" });
  await press("Continue");
  await expect(main.getByRole("alert")).toContainText("The role shop already exists");
  await server.call("DELETE", "auth/approle/role/shop");
  await press("Continue");
  await press("New secret ID");
  await expect(fact("Valid for")).toHaveText("Unlimited time, unlimited logins");
  writeFileSync(join(servers.folder, "secret-id.txt"), await download("Download secret-id.txt"));
  const { role_id } = await server.read("auth/approle/role/shop/role-id");
  await expect(command).toContainText(role_id);
  await inspect(page, "application-done");
  const env = { PROGRAM, HOME: servers.folder, VAULT_ADDR: server.address, VAULT_FORMAT: "json" };
  const script = `strongroom() { "$PROGRAM" "$@"; }; ${await command.textContent()}`;
  const { auth } = JSON.parse(execFileSync("/bin/sh", ["-c", script], { env, cwd: servers.folder }));
  const call = (method, name, body) =>
    server.call(method, `secret/data/apps/${name}/db`, body, { "X-Vault-Token": auth.client_token });
  expect((await call("GET", "shop")).data.data).toEqual({ password: "shop" });
  await expect(call("GET", "shop2")).rejects.toThrow("403");
  await expect(call("POST", "shop", { data: {} })).rejects.toThrow("403");
  await follow("the role");
  await expect(main.getByRole("link", { name: "Edit" })).toBeVisible();
  await expect(fact("Role ID")).toContainText(role_id);
  await shoot(page, "application-role");

  await server.write("sys/auth/kubernetes", { type: "kubernetes" });
  await page.getByRole("link", { name: "Applications" }).click();
  await expect(main.getByRole("cell")).toHaveText(["shop", "approle/", "shop"]);
  await inspect(page, "applications");
  await follow("New application");
  await server.write("auth/approle/role/legacy", { token_policies: "other" });
  await field("Application").fill("Legacy");
  await press("Create application");
  await expect(main.getByRole("alert")).toContainText("The role legacy already exists");
  await expect(server.read("sys/policies/acl/legacy")).rejects.toThrow("404");
  await field("Application").fill("billing");
  await field("Auth method").selectOption("kubernetes/");
  await inspect(page, "application-form");
  await press("Create application");
  await expect(command).toContainText("auth/kubernetes/login role=billing jwt=@/var/run/");
  const bound = { bound_service_account_names: ["billing"], bound_service_account_namespaces: ["billing"] };
  expect(await server.read("auth/kubernetes/role/billing")).toMatchObject({ ...bound, token_policies: ["billing"] });

  const rules = `path "auth/kubernetes/role/" { capabilities = ["list"] }
    path "auth/approle/role/+" { capabilities = ["create", "update"] }
    path "secret/*" { capabilities = ["read"] }
    path "sys/policies/acl/legacy*" { capabilities = ["read", "update"] }`;
  await open(page, server, "applications", await server.tokenWith(rules));
  await expect(main.getByRole("cell")).toHaveText(["billing", "kubernetes/", "No permission"]);
  await expect(main.getByText("Cannot list auth/approle/role")).toBeVisible();
  await follow("New application");
  await field("Application").fill("legacy");
  await press("Create application");
  await expect(main.getByRole("alert")).toContainText("It needs read on auth/approle/role/legacy");

  // The filter hides the role, so the page must ask. Playwright dismisses a question by default.
  const filtered = `${rules}
    path "auth/approle/role/" {
      capabilities = ["list"]
      list_scan_response_keys_filter_path = "{{ .path }}{{ .key }}"
    }`;
  await open(page, server, "applications/new", await server.tokenWith(filtered));
  await field("Application").fill("legacy");
  await press("Create application");
  await expect(main.getByRole("alert")).toContainText("cannot check whether the role legacy exists");
  await field("Application").fill("legacy-2");
  page.once("dialog", (dialog) => dialog.accept());
  await press("Create application");
  await expect(main.getByText("legacy-2 has access")).toBeVisible();
});

test("transit: create keys, encrypt, rotate, decrypt, sign and verify", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, press, confirm, field, result, fact } = controls(page);
  await server.write("sys/mounts/transit", { type: "transit" });
  await openAsAdmin(page, server, "engines/transit/");
  await press("New key");
  await field("Name").fill("orders");
  await confirm("Create");
  await field("Text").fill("grüße");
  await press("Encrypt");
  const ciphertext = await result.getByText(/^vault:v1:/).textContent();
  await inspect(page, "transit");
  await press("Rotate");
  await confirm("Rotate");
  await expect(fact("Version")).toHaveText("2");
  await field("Operation").selectOption("Decrypt");
  await field("Ciphertext").fill(ciphertext);
  await press("Decrypt");
  await press("Show text");
  await expect(result).toContainText("grüße");

  await press("New key");
  await field("Name").fill("releases");
  await field("Purpose").selectOption("ed25519");
  await confirm("Create");
  await press("Sign");
  const signature = await result.getByText(/^vault:v1:/).textContent();
  await field("Operation").selectOption("Verify");
  await field("Signature").fill(signature);
  await press("Verify");
  await expect(result).toContainText("is valid");
  await field("Text").fill("other");
  await expect(result).toHaveCount(0);
  await press("Verify");
  await expect(main.getByRole("alert")).toContainText("does not match");

  const user = await server.tokenWith('path "transit/encrypt/orders" { capabilities = ["update"] }');
  await open(page, server, "engines/transit/", user);
  await expect(field("Key").getByRole("option")).toHaveText(["orders"]);
  await expect(field("Operation").getByRole("option")).toHaveText(["Encrypt"]);
  await field("Text").fill("more");
  await press("Encrypt");
  await expect(result).toContainText("vault:v2:");
});

test("SSH: create the CA and a role, and sign a key", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, press, field, download, fact, result } = controls(page);
  const keygen = (args, input) => execFileSync("ssh-keygen", args, { input, encoding: "utf8" });
  const file = join(servers.folder, "id");
  keygen(["-q", "-t", "ed25519", "-N", "", "-f", file]);
  await server.write("sys/mounts/ssh", { type: "ssh" });
  await openAsAdmin(page, server, "engines/ssh/");
  await press("New signing role");
  await field("Allowed users").fill("deploy, ubuntu");
  await shoot(page, "ssh-setup");
  await press("Create role");
  await field("Public key").fill(readFileSync(file, "utf8"));
  await press("Sign");
  await expect(main.getByRole("alert")).toContainText("This is a private key");
  await field("Public key").fill(readFileSync(`${file}.pub`, "utf8"));
  await press("Sign");
  const facts = keygen(["-L", "-f", "-"], await download("Download certificate"));
  expect(facts).toMatch(/Principals:\s+deploy\s+Critical.*\s+Extensions:\s+permit-pty\s*$/);
  expect(facts).toContain(keygen(["-l", "-f", "-"], await download("Download ca.pub")).split(" ")[1]);
  await expect(fact("Principals")).toHaveText("deploy");
  await expect(fact("Valid until")).toContainText(/in (2\d|30) min/);
  await inspect(page, "ssh");

  keygen(["-q", "-t", "ecdsa", "-N", "", "-f", `${file}2`]);
  await field("Public key").fill(readFileSync(`${file}2.pub`, "utf8"));
  await expect(field("Public key")).not.toHaveAccessibleDescription(/line break/);
  await expect(result).toHaveCount(0);
  await field("Principals").fill("deploy,ubuntu");
  await press("Sign");
  await expect(fact("Principals")).toHaveText("deploy, ubuntu");
  await expect(fact("Extensions")).toHaveText("permit-pty");
  await expect(result).toContainText("id_ecdsa -l deploy HOST");

  await open(page, server, "engines/ssh/", await server.tokenWith('path "ssh/roles/" { capabilities = ["list"] }'));
  await expect(main.getByText("No roles available")).toBeVisible();
  expect(await download("Download ca.pub")).toContain("ssh-ed25519");
});

test("the guided flows work in a namespace @slow", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, press, field, visit, command } = controls(page);
  await server.write("sys/namespaces/team");
  await server.write("team/sys/mounts/pki", { type: "pki" });
  await server.write("team/sys/mounts/old", { type: "kv" });
  await server.write("team/old/apps/shop/db", { password: "stored" });
  const admin = await server.tokenWith('path "team/*" { capabilities = ["create", "read", "update", "list", "sudo"] }');
  await open(page, server, "engines/pki/?task=setup&ns=team", admin);
  await field("Domain").fill("example.com");
  await press("Create CA");
  await expect(main.getByText("The CA is ready")).toBeVisible();
  const { data } = await server.write("team/pki/issue/server", { common_name: "example.com" });
  const issuer = await fetch(/CA Issuers - URI:(\S+)/.exec(new X509Certificate(data.certificate).infoAccess)[1]);
  expect(new X509Certificate(Buffer.from(await issuer.arrayBuffer())).subject).toBe("CN=example.com Issuing CA");
  const der = new X509Certificate(data.certificate).raw.toString("latin1");
  const crl = await fetch(/http:[!-~]+\/issuer\/[\da-f-]{36}\/crl\/der/.exec(der)[0]);
  expect(await crl.text()).toContain("example.com Issuing CA");

  await visit("applications/new?ns=team");
  await field("Application").fill("shop");
  await press("Create application");
  await expect(command).toContainText("-namespace=team auth/approle/login");
  expect((await server.read("team/sys/policies/acl/shop")).policy).toContain('path "old/apps/shop/*"');
  await expect(page.getByRole("link", { name: "Quotas" })).toHaveCount(0);
});
