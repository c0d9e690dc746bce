// The UI behind a proxy that adds a path prefix and changes the header Host.

import { once } from "node:events";
import { createServer, request } from "node:http";
import { expect, open, test } from "./support";
import { freePort } from "./support/server";

const PREFIX = "/tools/secrets";

/** Starts a proxy for a local port. It adds each path outside of its prefix to `strays`. */
async function startProxy(port, strays) {
  const proxy = createServer((incoming, outgoing) => {
    if (!incoming.url.startsWith(`${PREFIX}/`)) {
      strays.push(incoming.url);
      return outgoing.writeHead(404).end();
    }
    const headers = { ...incoming.headers, host: "upstream" };
    const target = { host: "127.0.0.1", port, path: incoming.url.slice(PREFIX.length), agent: false };
    const forwarded = request({ ...target, method: incoming.method, headers }, (answer) =>
      answer.pipe(outgoing.writeHead(answer.statusCode, answer.headers)),
    );
    return incoming.pipe(forwarded.on("error", () => outgoing.destroy()));
  });
  await once(proxy.listen(await freePort(), "127.0.0.1"), "listening");
  return proxy;
}

test("the UI works below a path prefix, with CORS and require_request_header", async ({ page, servers }) => {
  const [port, clusterPort] = [await freePort(), await freePort()];
  const config = `listener "tcp" {
    address = "127.0.0.1:${port}"
    cluster_address = "127.0.0.1:${clusterPort}"
    tls_disable = true
    require_request_header = true
  }`;
  const [server] = await servers.cluster(1, { config });
  await server.write("sys/config/cors", { allowed_origins: "https://app.example" });
  const token = await server.tokenWith('path "identity/group/*" { capabilities = ["list"] }');
  const strays = [];
  const proxy = await startProxy(port, strays);
  const address = `http://127.0.0.1:${proxy.address().port}${PREFIX}`;
  try {
    await open(page, { address, token: server.token }, "nowhere", token);
    // The navigation asks for the capabilities with a POST, which has the header Origin.
    const navigation = page.getByRole("navigation", { name: "Main" });
    await expect(navigation.getByRole("link", { name: "Groups" })).toBeVisible();
    await expect(navigation.getByRole("link", { name: "Entities" })).toHaveCount(0);

    for (const path of ["/", "/ui"]) {
      await page.goto(address + path);
      await expect(navigation).toBeVisible();
      expect(new URL(page.url()).pathname).toBe(`${PREFIX}/ui/`);
    }
    await page.goto(`${address}/ui/vault/secrets/list`);
    await expect(navigation).toBeVisible();
    // Browsers ask for this icon when they show the SVG file that `open` visits.
    expect(strays.filter((path) => path !== "/favicon.ico")).toEqual([]);
  } finally {
    proxy.close();
    proxy.closeAllConnections();
  }
});
