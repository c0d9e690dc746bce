// The search of the built manual leads ordinary questions to the page that answers them.

import { execFileSync } from "node:child_process";
import { fileURLToPath, pathToFileURL } from "node:url";
import { expect, test } from "@playwright/test";

const ANSWERS = {
  "restore backup": "operate/backup",
  "lost quorum": "operate/lost-quorum",
  "rolling upgrade": "operate/upgrade",
  "migrate from vault": "from-vault/import",
  "high availability": "clusters/high-availability",
  "permission denied": "access/policy-explain",
  "lost root token": "operate/lost-root-token",
  SSO: "integrate/sso",
  Keycloak: "integrate/sso",
  "GitHub Actions": "integrate/ci",
  "admin policy": "start/first-administrator",
  "production checklist": "clusters/checklist",
  "hardware requirements": "clusters/sizing",
  "python client": "integrate/applications",
  "curl read secret": "integrate/applications",
  "kubernetes secrets pod": "integrate/kubernetes",
  "who read secret audit": "operate/audit",
  troubleshooting: "operate/troubleshooting",
  quickstart: "start/quickstart",
  "2FA": "access/mfa",
  "docker compose": "start/docker",
  "auto unseal aws kms": "seals/auto-unseal",
  "rotate unseal keys": "seals/rekey",
  "FIPS 140": "operate/security-model",
  "cryptography library": "operate/security-model",
  "fill test data": "start/quickstart",
};

test("the manual's search has the answer among its first three hits", async ({ page }, info) => {
  const book = info.outputPath("book");
  const source = fileURLToPath(new URL("../../../docs", import.meta.url));
  execFileSync("mdbook", ["build", source, "--dest-dir", book], { stdio: "pipe" });
  await page.goto(`${pathToFileURL(book)}/index.html?search=secret`);
  const header = page.locator("#mdbook-searchresults-header");
  await expect(header).toContainText("'secret'");
  for (const [words, answer] of Object.entries(ANSWERS)) {
    await page.getByRole("searchbox").fill(words);
    await page.getByRole("searchbox").press("End");
    await expect(header).toContainText(`'${words}'`);
    const hits = await page
      .locator("#mdbook-searchresults a")
      .evaluateAll((links) => links.slice(0, 3).map((link) => link.getAttribute("href").split(".html")[0]));
    expect.soft(hits, words).toContain(answer);
  }
});
