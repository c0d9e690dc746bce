// The frame around all pages.

import { expect, inspect, open, test } from "./support";
import { controls } from "./support/tasks";

test("the navigation offers what the token may use, and reports a node that does not answer", async ({
  page,
  servers,
}) => {
  const server = await servers.dev();
  const navigation = page.getByRole("navigation", { name: "Main" });
  await open(page, server, "nowhere", await server.tokenWith('path "identity/group/*" { capabilities = ["list"] }'));
  await expect(page.getByText("This page does not exist")).toBeVisible();
  await expect(navigation.getByRole("link", { name: "Groups" })).toBeVisible();
  await expect(navigation.getByRole("link", { name: "Entities" })).toHaveCount(0);
  await inspect(page, "frame-not-found");

  await page.setViewportSize({ width: 400, height: 800 });
  await expect(navigation).toBeHidden();
  await page.getByRole("button", { name: "Menu" }).press("Enter");
  await expect(navigation).toBeVisible();

  await server.kill();
  await expect(page.getByText("This node is not responding")).toBeVisible();
});

test("the focus follows the navigation", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, heading } = controls(page);
  await open(page, server, "tokens");

  await page.getByRole("navigation", { name: "Main" }).getByRole("link", { name: "Policies" }).press("Enter");
  await heading("Policies");
  await expect(main).toBeFocused();

  await main.getByRole("link", { name: "New policy" }).press("Enter");
  await heading("New policy");
  await expect(main).toBeFocused();
});

test("a link keeps the focus while the page loads, and while other links appear", async ({ page, servers }) => {
  const server = await servers.dev();
  const navigation = page.getByRole("navigation", { name: "Main" });
  // Focuses the link as soon as it exists, which is before the UI knows what the token may use.
  await page.addInitScript(() => {
    const focusOnce = (_, observer) => {
      const policies = document.querySelector('nav a[href="#/policies"]');
      if (!policies) return;

      policies.focus();
      observer.disconnect();
    };
    new MutationObserver(focusOnce).observe(document, { childList: true, subtree: true });
  });

  await open(page, server, "tokens");
  await expect(navigation.getByRole("link", { name: "Backups" })).toBeVisible();
  await expect(navigation.getByRole("link", { name: "Policies" })).toBeFocused();
});

test("on a phone, Delete comes last, words stay whole, and sentences have plain spaces", async ({ page, servers }) => {
  const server = await servers.dev();
  const { main, visit } = controls(page);
  await server.write("secret/data/app", { data: { authentication_configuration: "x" } });
  await server.write("sys/mounts/infrastructure", { type: "pki", description: "For apps/ and web/ only" });
  // Returns the number of lines that the first word of a name takes.
  const linesOf = (name) =>
    main.locator("td .name", { hasText: name }).evaluate((element) => {
      const range = new Range();
      range.selectNodeContents(element.firstChild);
      return range.getClientRects().length;
    });
  await page.setViewportSize({ width: 360, height: 740 });

  await open(page, server, "secrets/secret/app");
  await expect(main.locator(".page-head .button")).toHaveText(["Edit", "Import", "Move or copy", "Delete"]);
  expect(await linesOf("authentication_configuration")).toBe(1);

  await visit("engines");
  expect(await linesOf("infrastructure/")).toBe(1);

  await visit("engines/infrastructure/");
  await expect(main).toContainText("For apps/ and web/ only");
  await visit("engines/infrastructure/?task=setup");
  await expect(main).toContainText("at infrastructure-root/ with a max TTL");
});
