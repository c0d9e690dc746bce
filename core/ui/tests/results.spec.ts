// Pages show what the server has done and what the token may use, and lose no warning.

import { X509Certificate } from "node:crypto";
import { count, duration, size } from "../web/lib/format";
import { expect, inspect, open, test } from "./support";
import { typeName } from "./support/access";
import { controls } from "./support/tasks";

const policy = (rules) =>
  Object.entries(rules)
    .map(([path, it]) => `path "${path}" { capabilities = ["${it}"] }`)
    .join("\n");

/** Delays the next request to a URL until the returned function is called. */
async function hold(page, url, respond = (route) => route.continue()) {
  let release: () => void;
  const released = new Promise((resolve) => {
    release = resolve;
  });
  await page.route(url, (route) => released.then(() => respond(route)), { times: 1 });
  return () => Promise.all([page.waitForResponse(url), release()]);
}

test("durations, rates and sizes are exact", () => {
  expect([0, 60.1, 5400, 86_400, 176_401].map(duration)).toEqual([
    "0 s",
    "1 min 0.1 s",
    "1 h 30 min",
    "24 h",
    "2 days 1 h 1 s",
  ]);
  expect([0, 1500, 1536 * 1024, 2 ** 31].map(size)).toEqual(["0 bytes", "1,500 bytes", "1,536 KiB", "2 GiB"]);
  expect(count(0.0001, "request")).toBe("0.0001 requests");
});

test("PKI offers the usable roles, and shows the issued certificate instead of the form", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, follow, press, field, heading, fact, download, visit } = controls(page);
  const openWith = async (rules, target = "?task=issue") =>
    open(page, server, `engines/pki/${target}`, await server.tokenWith(policy(rules)));
  await server.write("sys/mounts/pki", { type: "pki" });
  await server.write("pki/root/generate/internal", { common_name: "Root", key_type: "ec" });
  for (const name of ["admin", "web"])
    await server.write(`pki/roles/${name}`, {
      allow_any_name: true,
      key_type: "ec",
      max_ttl: "1h",
      postal_code: "123",
    });
  const roles = field("Role").getByRole("option");
  await openWith({ "pki/roles/": "list", "pki/issue/*": "update", "pki/issue/admin": "deny" });
  await expect(roles).toHaveText(["web"]);
  await openWith({ "pki/roles/": "list" });
  await heading("No roles available");
  await openWith({ "pki/issue/team-*": "update", "pki/+/web": "update" });
  await expect(field("Role")).toHaveValue("web");
  await field("Role").fill("team-a");

  await openWith({ "pki/sign/web": "update" }, "");
  await follow("Issue");
  await expect(roles).toHaveText(["web"]);
  const names = { common_name: "old.example.com", ip_sans: "192.0.2.1", key_type: "ec" };
  await field("Signing request").fill((await server.write("pki/intermediate/generate/exported", names)).data.csr);
  await field("Common name").fill("www.example.com");
  await field("TTL").fill("10h");
  await press("Issue");
  await heading("old.example.com");
  await expect(fact("Subject")).toHaveText("CN=old.example.com, postalCode=123");
  await expect(fact("SANs")).toHaveText("old.example.com, 192.0.2.1");
  await expect(main.getByText("use_csr_common_name")).toHaveCount(1);
  const { validTo } = new X509Certificate(await download("Certificate"));
  await expect(fact("Valid until").locator("time")).toHaveAttribute("datetime", new Date(validTo).toISOString());
  await press("Issue another");
  await expect(main.locator(".notice.warning")).toHaveCount(0);
  await field("Common name").fill("");
  await press("Issue");
  await visit(`engines/pki/cert/${await fact("Serial number").locator("bdi").textContent()}`);
  await expect(main.getByRole("heading", { level: 1 })).toHaveText("old.example.com");
});

test("warnings are shown, and late responses stay with their role and namespace", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, press, confirm, field, heading, fact, visit } = controls(page);
  const warnings = main.getByRole("region", { name: "Server warnings" });
  await server.write("sys/namespaces/team");
  for (const prefix of ["", "team/"]) await server.write(`${prefix}sys/auth/approle`, { type: "approle" });
  await server.write("auth/approle/role/gone", { token_ttl: 60 });
  await server.write("sys/auth/userpass", {
    type: "userpass",
    config: { max_lease_ttl: "1h", listing_visibility: "unauth" },
  });
  await server.write("auth/userpass/users/ann", { password: "pw", token_ttl: "2h" });
  await page.goto(`${server.address}/ui/`);
  await field("User name").fill("ann");
  await field("Password").fill("pw");
  await press("Log in");
  await expect(warnings).toContainText("TTL");
  await press("Dismiss");
  await expect(warnings).toHaveCount(0);

  await open(page, server, "auth/approle/role/gone");
  await press("Delete");
  await server.call("DELETE", "auth/approle/role/gone");
  await typeName(page, "gone");
  await confirm("Delete");
  await heading("No roles yet");
  await expect(warnings).toContainText("nothing was deleted");
  expect(await page.getByRole("status").textContent()).toBe("");
  await inspect(page, "server-warning");
  await visit("auth/approle/role?new=1");
  await expect(warnings).toHaveCount(0);

  const finishCheck = await hold(page, "**/v1/auth/approle/role/late");
  await field("Name").fill("late");
  await press("Create");
  page.once("dialog", (dialog) => dialog.accept());
  await visit("auth/approle/role?ns=team");
  await heading("No roles yet");
  await finishCheck();
  await visit("applications?ns=team");
  await heading("No applications yet");

  await server.write("team/sys/mounts/database", { type: "database" });
  const token = await server.tokenWith(policy({ "team/database/creds/a": "read", "team/database/creds/b": "read" }));
  await open(page, server, "engines/database/?ns=team", token);
  await expect(field("Role").getByRole("option")).toHaveText(["a", "b"]);
  const json = { data: { username: "v-a", password: "p" }, lease_id: "id", lease_duration: 90, warnings: ["In body"] };
  const headers = { "X-Strongroom-Warning": "In header" };
  const respond = await hold(page, "**/v1/database/creds/a", (route) => route.fulfill({ json, headers }));
  await press("Get credentials");
  await field("Role").selectOption("b");
  await respond();
  await expect(warnings).toContainText("team/database/creds/a");
  await expect(fact("Username")).toHaveCount(0);
  await field("Role").selectOption("a");
  await expect(fact("TTL")).toHaveText("1 min 30 s");
  await expect(main.locator(".notice.warning")).toHaveText(["In body", "In header"]);
  await field("Role").selectOption("b");
  await expect(main.locator(".notice.warning")).toHaveCount(0);
  await expect(server.read("team/auth/approle/role/late")).rejects.toThrow("404");
});
