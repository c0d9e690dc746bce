// Mounts, writes and revokes with the unmodified client node-vault.
// The arguments are the folder of its installation, and the URL of a server with the root token "root".

import assert from "node:assert/strict";
import { createRequire } from "node:module";

const [folder, endpoint] = process.argv.slice(2);
const connect = createRequire(`${folder}/`)("node-vault");
const vault = connect({ endpoint, token: "root" });
const requestOptions = { timeout: 60000 };

await vault.mount({ mount_point: "team/kv", type: "kv", requestOptions });
await vault.write("team/kv/db", { name: "kv", password: "p" });
assert.deepEqual((await vault.read("team/kv/db")).data, { name: "kv", password: "p" });

await vault.addPolicy({ name: "web", rules: 'path "team/kv/*" { capabilities = ["read"] }' });
await vault.enableAuth({ mount_point: "approle", type: "approle" });
await vault.addApproleRole({ role_name: "web", policies: "web" });
const { role_id } = (await vault.getApproleRoleId({ role_name: "web" })).data;
const { secret_id, secret_id_accessor } = (await vault.getApproleRoleSecret({ role_name: "web" })).data;

const app = connect({ endpoint });
await app.approleLogin({ role_id, secret_id });
assert.equal((await app.read("team/kv/db")).data.password, "p");

await vault.approleSecretAccessorDestroy({ role_name: "web", secret_id_accessor });
await vault.revokePrefix({ path_prefix: "auth/approle/login" });
await assert.rejects(app.read("team/kv/db"), /permission denied/);

await assert.rejects(vault.mount({ mount_point: "other", type: "kv", descripton: "d" }), /did you mean "description"/);
await vault.unmount({ mount_point: "team/kv" });
assert.deepEqual(Object.keys((await vault.mounts()).data).sort(), ["cubbyhole/", "identity/", "secret/", "sys/"]);
