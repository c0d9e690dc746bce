// The page of a database mount, with real servers of PostgreSQL and MariaDB.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, inspect, test } from "./support";
import { shoot } from "./support/access";
import { freePort } from "./support/server";
import { controls, openAsAdmin } from "./support/tasks";

/** Debian keeps the servers outside the usual PATH. */
const VERSIONS = existsSync("/usr/lib/postgresql") ? readdirSync("/usr/lib/postgresql") : [];
const PATH = [...VERSIONS.map((it) => `/usr/lib/postgresql/${it}/bin`), process.env.PATH, "/usr/sbin"].join(":");
/** The databases refuse to run as root. */
const USER = process.getuid() === 0 ? { uid: 65_534, gid: 65_534 } : {};

const run = (program, args, env = {}) =>
  execFileSync(program, args, { ...USER, cwd: "/", env: { PATH, ...env }, encoding: "utf8", stdio: "pipe" }).trim();

const SYSTEMS = {
  postgresql: {
    prepare: (folder) => run("initdb", ["-D", `${folder}/data`, "-U", "admin", "-N", "-A", "trust"]),
    server: (folder, port) => [
      "postgres",
      ["-D", `${folder}/data`, "-h", "127.0.0.1", "-p", `${port}`, "-k", folder, "-F"],
    ],
    create: (_, port) => SYSTEMS.postgresql.query(port, "admin", "", "CREATE DATABASE my_shop", "postgres"),
    query: (port, user, PGPASSWORD, sql, database = "my_shop") =>
      run("psql", ["-h", "127.0.0.1", "-p", `${port}`, "-U", user, "-Atc", sql, database], { PGPASSWORD }),
  },
  mysql: {
    prepare: (folder) =>
      run("mariadb-install-db", [
        "--no-defaults",
        `--datadir=${folder}/data`,
        "--skip-test-db",
        "--auth-root-authentication-method=normal",
      ]),
    server: (folder, port) => [
      "mariadbd",
      [
        "--no-defaults",
        `--datadir=${folder}/data`,
        "--bind-address=127.0.0.1",
        `--port=${port}`,
        `--socket=${folder}/socket`,
      ],
    ],
    create: (folder) =>
      run("mariadb", [
        "--no-defaults",
        "-S",
        `${folder}/socket`,
        "-uroot",
        "-e",
        "CREATE DATABASE my_shop; GRANT ALL ON *.* TO admin IDENTIFIED BY 'secret' WITH GRANT OPTION",
      ]),
    query: (port, user, password, sql) =>
      run("mariadb", [
        "--no-defaults",
        "-h127.0.0.1",
        `-P${port}`,
        `-u${user}`,
        `-p${password}`,
        "-Nse",
        sql,
        "my_shop",
      ]),
  },
};

for (const [name, system] of Object.entries(SYSTEMS)) {
  test(`${name}: connect, get credentials, and revoke them @slow`, async ({ page, servers }) => {
    const server = await servers.dev();
    const { main, press, confirm, field, fact } = controls(page);
    const [folder, port] = [join(servers.folder, name), await freePort()];
    mkdirSync(folder);
    chmodSync(servers.folder, 0o711);
    chmodSync(folder, 0o777);
    system.prepare(folder);
    const child = spawn(...system.server(folder, port), { ...USER, cwd: "/", env: { PATH }, stdio: "ignore" });
    const exit = once(child, "exit");
    try {
      await expect(() => system.create(folder, port)).toPass({ timeout: 60_000 });
      system.query(port, "admin", "secret", "CREATE TABLE items AS SELECT 7 AS id");
      await server.write("sys/mounts/database", { type: "database" });
      await openAsAdmin(page, server, "engines/database/");
      await press("Connect a database");
      await field("Database type").selectOption(name);
      const values = { Host: `127.0.0.1:${port}`, Database: "my_shop", Username: "admin", Password: "secret" };
      for (const [label, value] of Object.entries(values)) await field(label).fill(value);
      await shoot(page, "database-connect");
      // These databases have no TLS, so the default must refuse them.
      await press("Connect");
      await expect(main.getByRole("alert")).toContainText(/TLS|SSL/i);
      await field("Use TLS and verify the certificate").uncheck();
      await press("Connect");
      await press("Get credentials");
      await inspect(page, "database");
      await press("Show password");
      const login = await Promise.all(["Username", "Password"].map((it) => fact(it).locator("bdi").textContent()));
      expect(system.query(port, ...login, "SELECT id FROM items")).toBe("7");
      expect(() => system.query(port, ...login, "DELETE FROM items")).toThrow("denied");
      await press("Revoke");
      await confirm("Revoke");
      await expect(fact("Username")).toHaveCount(0);
      expect(() => system.query(port, ...login, "SELECT 1")).toThrow();

      await press("Connect a database");
      await field("Database type").selectOption(name);
      for (const [label, value] of Object.entries({ ...values, "Connection name": "second" }))
        await field(label).fill(value);
      await field("Privileges for new users").selectOption("write");
      await field("Use TLS and verify the certificate").uncheck();
      await press("Connect");
      await expect(field("Role")).toHaveValue("second-write");
      const { username, password } = await server.read("database/creds/second-write");
      system.query(port, username, password, "DELETE FROM items");

      await server.write("database/config/second", { allowed_roles: "*" });
      await server.write("database/static-roles/fixed", { db_name: "second", username, rotation_period: "1h" });
      await page.reload();
      await press("Get credentials");
      await expect(fact("TTL")).toHaveText("1 h");
      await field("Credential type").selectOption("static-creds");
      await expect(fact("Username")).toHaveCount(0);
      await press("Get credentials");
      await expect(fact("Username")).toContainText(username);
    } finally {
      await server.kill();
      child.kill();
      await exit;
    }
  });
}
