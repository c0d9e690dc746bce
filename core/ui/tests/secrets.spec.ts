// The tree of secrets, folders, the search, and moves.

import { expect, inspect, open, test } from "./support";

const HOSTILE = ['<img src=x onerror="alert(1)">', "__proto__", "100% #1?a=b", "it's שלום"];

const encode = (path) => path.split("/").map(encodeURIComponent).join("/");
const put = (server, path, data = { password: "hunter2" }) => server.write(`secret/data/${encode(path)}`, { data });
const named = (page, name) => page.getByRole("main").getByRole("link", { name, exact: true });
const button = (page, name) => page.getByRole("button", { name, exact: true });
const rows = (page) => page.locator(".tree-row > a");
const matches = (page) => page.getByRole("table", { name: "Matches" }).getByRole("link");
const rule = (path, capabilities, more = "") =>
  `path "${path}" {\ncapabilities = ${JSON.stringify(capabilities)}\n${more}\n}\n`;
const numbered = (number) => `s${String(number).padStart(6, "0")}`;

async function fill(total, write) {
  let next = 0;
  const work = async () => {
    while (next < total) await write(numbered(next++));
  };
  await Promise.all(Array.from({ length: 16 }, work));
}

test("the tree and the search reach all mounts, and a move shows its plan first", async ({ page, servers }) => {
  const server = await servers.dev();
  await server.write("sys/mounts/legacy/kv", { type: "kv", description: "Settings of the old shop" });
  await server.write("legacy/kv/shop/database", { password: "old" });
  const paths = ["shop/prod/database", "shop/prod/payments", "shop/staging/database", "monitoring"];
  await Promise.all([...paths, ...HOSTILE.map((name) => `${HOSTILE[2]}/${name}`)].map((path) => put(server, path)));
  await open(page, server, "secrets");
  await expect(button(page, "Contents of shop/")).toHaveCount(2);
  await button(page, "Contents of shop/").last().press("Enter");
  await button(page, "Contents of prod/").press("Enter");
  await expect(named(page, "payments")).toBeVisible();
  await inspect(page, "secrets-home");

  await page.getByRole("searchbox").fill("DATAB shop");
  const databases = ["legacy/kv/shop/database", "secret/shop/prod/database", "secret/shop/staging/database"];
  await expect(matches(page)).toHaveText(databases);
  await expect(page.getByText("may be incomplete")).toHaveCount(0);
  await expect(page).toHaveURL(/#\/secrets\/\?q=DATAB\+shop$/);
  await inspect(page, "secrets-search");
  await page.goBack();

  await named(page, `${HOSTILE[2]}/`).click();
  await expect(rows(page)).toHaveText(HOSTILE.toSorted());
  await inspect(page, "secrets-folder");
  await button(page, "Move or copy").click();
  await page.getByLabel("Destination").fill("secret/<b>new");
  await inspect(page, "secrets-move");
  await button(page, "Preview").click();
  await expect(page.getByRole("cell", { name: "secret/<b>new/__proto__" })).toBeVisible();
  expect((await server.read("secret/metadata?list=true")).keys).not.toContain("<b>new/");
  await button(page, "Move").click();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("<b>new/");
  await expect(rows(page)).toHaveText(HOSTILE.toSorted());
  expect((await server.read("secret/metadata?list=true")).keys).toEqual(["<b>new/", "monitoring", "shop/"]);

  await put(server, "shop/prod/database", { password: "newer" });
  await open(page, server, "secrets/secret/shop/prod/database");
  await page.getByRole("button", { name: /^Move/ }).click();
  await page.getByLabel("Destination").fill("secret/shop/staging/");
  await page.getByLabel("Action").selectOption("copy");
  await button(page, "Preview").click();
  await expect(page.getByRole("dialog").getByRole("alert")).toContainText("exists");
  await page.getByLabel("Replace existing secrets").check();
  await button(page, "Preview").click();
  await expect(page.getByText("This replaces 1 secret")).toBeVisible();
  await inspect(page, "secrets-move-plan");
  await button(page, "Copy").click();
  await expect(page).toHaveURL(/secrets\/secret\/shop\/staging\/database$/);
  for (const stage of ["prod", "staging"]) {
    expect((await server.read(`secret/data/shop/${stage}/database`)).data).toEqual({ password: "newer" });
  }
});

test("a restricted user finds the permitted secrets without typing", async ({ page, servers }) => {
  const server = await servers.dev();
  const paths = ["team/a/db", "team/a/deep/key", "team/b/db", "one/only", "one/other", "apps/x/db", "apps/x/no"];
  await Promise.all([...paths, "people/ada/note", "ci/app-1"].map((path) => put(server, path)));
  const policy = [
    rule("secret/+/team/a/*", ["read", "list"]),
    rule("secret/data/one/only", ["read"]),
    rule("secret/metadata/apps", ["list"]),
    rule("secret/data/apps/+/db", ["read"]),
    rule("secret/data/ci/app-*", ["read"]),
    rule("secret/+/people/{{identity.entity.name}}/*", ["create", "read", "list"]),
  ];
  await server.write("sys/policies/acl/narrow", { policy: policy.join("") });
  await server.write("auth/token/roles/people", { allowed_entity_aliases: ["ada"] });
  const { id } = (await server.write("identity/entity", { name: "ada" })).data;
  const mount_accessor = (await server.read("sys/auth"))["token/"].accessor;
  await server.write("identity/entity-alias", { name: "ada", canonical_id: id, mount_accessor });
  const { auth } = await server.write("auth/token/create/people", { policies: ["narrow"], entity_alias: "ada" });

  await open(page, server, "secrets", auth.client_token);
  const starts = ["apps/", "ci/", "one/only", "people/ada/", "team/a/"].map((path) => `secret/${path}`);
  await expect(rows(page)).toHaveText([...starts, "cubbyhole/"]);
  await button(page, "Contents of secret/apps/").click();
  await button(page, "Contents of x/").click();
  await expect(named(page, "db")).toHaveAttribute("href", "#/secrets/secret/apps/x/db");

  await page.getByRole("searchbox").fill("secret");
  const found = ["apps/x/db", "one/only", "people/ada/note", "team/a/db", "team/a/deep/key"];
  await expect(matches(page)).toHaveText(found.map((path) => `secret/${path}`));
  await expect(page.getByText("You cannot list secret/ci/")).toBeVisible();
  await inspect(page, "secrets-search-incomplete");
  await page.goBack();

  await named(page, "secret/people/ada/").click();
  await expect(named(page, "New secret")).toBeVisible();
  await named(page, "Secrets").click();
  await named(page, "secret/team/a/").click();
  await button(page, "Move or copy").click();
  await expect(page.getByRole("dialog", { name: "Copy secret/team/a/", exact: true })).toBeVisible();
  await expect(named(page, "New secret")).toHaveCount(0);
  await page.keyboard.press("Escape");
  await named(page, "Secrets").click();
  await named(page, "secret/ci/").click();
  await expect(page.getByText("Your policies allow app-* here.")).toBeVisible();
  await inspect(page, "secrets-folder-denied");
  await page.getByLabel("Secret name").fill("app-1");
  await page.keyboard.press("Enter");
  await expect(button(page, "Show password")).toBeVisible();

  // The rules of a token from a higher namespace begin with the path of the lower one.
  await server.write("sys/namespaces/team");
  await server.write("team/sys/mounts/kv", { type: "kv" });
  await server.write("team/kv/app/db", { a: "1" });
  const above = rule("team/kv/app/*", ["list"]);
  await open(page, server, "secrets?ns=team", await server.tokenWith(above));
  await expect(rows(page)).toHaveText(["kv/app/", "db"]);
});

test("empty pages say what to do next", async ({ page, servers }) => {
  const server = await servers.dev();
  await open(page, server, "secrets/secret/");
  await expect(page.getByText("Create a secret, or import a .env file.")).toBeVisible();
  await inspect(page, "secrets-folder-empty");
  await server.call("DELETE", "sys/mounts/secret");
  await page.reload();
  await named(page, "Show all secrets").click();
  await expect(named(page, "Open secrets engines")).toBeVisible();
  await inspect(page, "secrets-home-empty");
});

test("a large folder has pages, also where policies limit or filter lists, and moves in steps", {
  tag: "@slow",
}, async ({ page, servers }) => {
  const server = await servers.dev();
  await fill(130, (name) => put(server, `big/${name}`));
  const limited = await server.tokenWith(rule("secret/metadata/*", ["list"], "pagination_limit = 40"));
  await open(page, server, "secrets/secret/big/", limited);
  await expect(rows(page)).toHaveCount(100);
  await button(page, "Next page").click();
  await expect(rows(page)).toHaveCount(30);
  await expect(rows(page).first()).toHaveText(numbered(100));
  await expect(button(page, "Next page")).toBeDisabled();
  await page.getByLabel("Show names after").fill(numbered(125));
  await page.keyboard.press("Enter");
  await expect(rows(page)).toHaveText([126, 127, 128, 129].map(numbered));
  await inspect(page, "secrets-folder-paged");
  await button(page, "Previous page").click();
  await expect(rows(page)).toHaveCount(30);
  await page.getByRole("searchbox").fill("129");
  await expect(page.getByText("1 of 130 secrets")).toBeVisible();

  const filter = 'list_scan_response_keys_filter_path = "secret/data/big/{{ .key }}"';
  const filtered = rule("secret/metadata/big/", ["list"], filter) + rule(`secret/data/big/${numbered(120)}`, ["read"]);
  await open(page, server, "secrets/secret/big/", await server.tokenWith(filtered));
  await expect(rows(page)).toHaveText([numbered(120)]);

  await open(page, server, "secrets/secret/big/");
  await button(page, "Move or copy").click();
  await page.getByLabel("Destination").fill("secret/moved/");
  await button(page, "Preview").click();
  await expect(page.getByText("This takes multiple transactions")).toBeVisible();
  let steps = 0;
  await page.route("**/v1/sys/kv/move", (route) => (++steps === 2 ? route.abort() : route.continue()));
  await button(page, "Move").click();
  await expect(page.getByRole("dialog").getByRole("alert")).toContainText("is not responding");
  await button(page, "Continue").click();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("moved/");
  expect((await server.read("secret/metadata?list=true")).keys).toEqual(["moved/"]);
  expect((await server.read("secret/metadata/moved?list=true")).keys).toHaveLength(130);
});

test("a search without scan stops at its limit, and says so", { tag: "@slow" }, async ({ page, servers }) => {
  const server = await servers.dev();
  await fill(320, (name) => put(server, `${name}/key`));
  await open(page, server, "secrets?q=key", await server.tokenWith(rule("secret/metadata/*", ["list"])));
  await expect(page.getByText("There are too many paths to search")).toBeVisible();
  await open(page, server, "secrets?q=key", await server.tokenWith(rule("secret/metadata/*", ["scan"])));
  await expect(page.getByText("320 of 320 secrets")).toBeVisible();
});

test("a folder with 100,000 secrets stays usable", { tag: "@slow" }, async ({ page, servers }) => {
  test.setTimeout(1_200_000);
  const server = await servers.dev();
  await fill(100_000, (name) => put(server, `big/${name}`));
  for (const token of [server.token, await server.tokenWith(rule("secret/metadata/*", ["list"]))]) {
    await open(page, server, "secrets/secret/big/", token);
    await expect(rows(page)).toHaveCount(100);
    await page.getByLabel("Show names after").fill(numbered(99_997));
    await page.keyboard.press("Enter");
    await expect(rows(page)).toHaveText([99_998, 99_999].map(numbered));
    await page.getByRole("searchbox").fill("s0");
    await expect(page.getByText("100,000 of 100,000 secrets")).toBeVisible();
    await expect(matches(page)).toHaveCount(50);
    await page.getByRole("searchbox").fill("76543");
    await expect(matches(page)).toHaveText(["secret/big/s076543"]);
  }
});
