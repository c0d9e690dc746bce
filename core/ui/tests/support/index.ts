// The fixtures of all browser tests. Each test fails on a script error or a violation of the content security policy.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test as base, expect } from "@playwright/test";
import axe from "axe-core";
import { Servers } from "./server";

export { expect };

const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
  "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

/** Serves the bundle in a folder instead of the server's, so that a change needs no build of the server. */
async function replaceBundle(context, folder) {
  const isPage = ({ pathname }) => pathname.includes("/ui/") && !pathname.includes("/v1/");
  await context.route(isPage, (route) => {
    const { pathname } = new URL(route.request().url());
    const file = pathname.slice(pathname.indexOf("/ui/") + 4);
    if (["app.js", "app.css", "icon.svg"].includes(file)) return route.fulfill({ path: join(folder, file) });
    const up = "../".repeat(file.split("/").length - 1);
    const body = readFileSync(join(folder, "index.html"), "utf8").replaceAll('"./', `"./${up}`);
    return route.fulfill({ body, contentType: "text/html", headers: { "Content-Security-Policy": POLICY } });
  });
}

export const test = base.extend({
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads the names of the needed fixtures from this pattern.
  servers: async ({}, use) => {
    const servers = new Servers();
    await use(servers);
    await servers.stop();
  },
  context: async ({ context }, use) => {
    const faults = [];
    if (process.env.UI_BUNDLE) await replaceBundle(context, process.env.UI_BUNDLE);
    await context.addInitScript(() =>
      addEventListener("securitypolicyviolation", (event) => console.error(`violation of ${event.violatedDirective}`)),
    );
    context.on("weberror", (error) => faults.push(error.error().stack));
    context.on("console", (message) => {
      if (message.type() === "error" && !message.text().startsWith("Failed to load")) faults.push(message.text());
    });
    await use(context);
    expect(faults).toEqual([]);
  },
});

/** Opens a page, such as `secrets/secret/app`, as a user who has logged in with `token`. A reload keeps the login. */
export async function open(page, server, target, token = server.token) {
  await page.goto(`${server.address}/ui/icon.svg`);
  const session = { token, namespace: "", name: token === server.token ? "root" : "token", isOwn: false, isKept: true };
  await page.evaluate((text) => sessionStorage.setItem("strongroom.session", text), JSON.stringify(session));
  await page.goto(`${server.address}/ui/#/${target}`);
}

/** Opens a page through the login form, from which the UI learns the entity of the token. */
export async function openByLogin(page, server, target, token) {
  await page.goto(`${server.address}/ui/icon.svg`);
  await page.evaluate(() => sessionStorage.clear());
  await page.goto(`${server.address}/ui/#/${target}`);
  await page.locator("input[type=password]").fill(token);
  await page.getByRole("button", { name: "Log in", exact: true }).click();
}

async function seriousViolations(page) {
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source);
  const { violations } = await page.evaluate(() => window.axe.run({ resultTypes: ["violations"], preload: false }));
  return violations
    .filter(({ impact }) => impact === "serious" || impact === "critical")
    .map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html.slice(0, 200)).join(" | ")}`);
}

/**
 * Checks the accessibility of the page, and that it fits into 400 pixels.
 * If SHOTS names a folder, it also checks the dark theme, and saves three screenshots there.
 */
export async function inspect(page, name) {
  const folder = process.env.SHOTS;
  const shoot = (view) => folder && page.screenshot({ path: join(folder, `${name}.${view}.png`), fullPage: true });
  await expect(page.locator(".loading")).toHaveCount(0);
  await shoot("light");
  expect(await seriousViolations(page), name).toEqual([]);
  if (folder) {
    await page.emulateMedia({ colorScheme: "dark" });
    await shoot("dark");
    expect(await seriousViolations(page), `${name} in the dark theme`).toEqual([]);
    await page.emulateMedia({ colorScheme: "light" });
  }
  const viewport = page.viewportSize();
  await page.setViewportSize({ width: 400, height: 800 });
  await shoot("narrow");
  expect(await page.evaluate(() => document.documentElement.scrollWidth), `width of ${name}`).toBeLessThanOrEqual(400);
  await page.setViewportSize(viewport);
}
