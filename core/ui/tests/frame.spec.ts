// The frame around all pages.

import { expect, inspect, open, test } from "./support";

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
