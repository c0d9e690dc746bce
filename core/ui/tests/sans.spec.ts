// Each name that a user enters for a certificate becomes a SAN of the right type, or the page says why not.

import { X509Certificate } from "node:crypto";
import { expect, open, test } from "./support";
import { controls } from "./support/tasks";

test("IP addresses, email addresses and URIs get their own type of SAN", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, press, field, visit, download } = controls(page);
  await server.write("sys/mounts/pki", { type: "pki" });
  await server.write("pki/root/generate/internal", { common_name: "Root", key_type: "ec", ttl: "100h" });
  await server.write("pki/roles/hosts", { allow_any_name: true, allowed_uri_sans: "*", key_type: "ec", ttl: "1h" });

  await open(page, server, "engines/pki/?task=issue&role=hosts");
  await field("Common name").fill("10.0.0.4");
  await field("SANs").fill("10.0.0.256");
  await press("Issue");
  await expect(main.getByRole("alert")).toContainText("not a valid IP address");
  await field("SANs").fill("db.example.com 10.0.0.5 fd00::5 [::1] IP:10.0.0.6 ada@example.com spiffe://example.com/db");
  await press("Issue");
  const { subjectAltName } = new X509Certificate(await download("Certificate"));
  expect(subjectAltName.split(", ").sort()).toEqual([
    "DNS:db.example.com",
    "IP Address:0:0:0:0:0:0:0:1",
    "IP Address:10.0.0.4",
    "IP Address:10.0.0.5",
    "IP Address:10.0.0.6",
    "IP Address:FD00:0:0:0:0:0:0:5",
    "URI:spiffe://example.com/db",
    "email:ada@example.com",
  ]);
  await expect(main.locator(".notice.warning")).toHaveCount(0);

  // The role takes the names from the CSR, so the server rejects the other names of the form.
  const request = await server.write("pki/intermediate/generate/internal", { common_name: "10.0.0.7", key_type: "ec" });
  await press("Issue another");
  await main.getByText("Use my own key").click();
  await field("Signing request").fill(request.data.csr);
  await press("Issue");
  await expect(main).toContainText("the CSR lacks this name");

  await visit("engines/pki/?action=root/generate/{exported}");
  await field("DNS and email SANs").fill("10.0.0.5");
  await main.locator("form").evaluate((form) => form.dispatchEvent(new Event("submit")));
  await expect(main).toContainText('Enter 10.0.0.5 under "IP SANs" instead');
});
