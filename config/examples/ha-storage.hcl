# Node of a cluster with the data in PostgreSQL and the HA lock in etcd, for trials on one machine.
# Then the lock does not depend on the clock of the database server.
#
# Create the database, start etcd, and then the server:
#
#   sudo -u postgres psql -c "CREATE ROLE strongroom LOGIN PASSWORD 'change-me'"
#   sudo -u postgres createdb --owner=strongroom --encoding=UTF8 --template=template0 strongroom
#   etcd --data-dir=etcd-data --auto-compaction-retention=1
#   strongroom server -config=config/examples/ha-storage.hcl
#
# Every node needs its own cluster_addr. Nodes on the same machine also need their own api_addr,
# address and cluster_address. These commands create the files of a second and a third node:
#
#   sed 's/:820/:821/' config/examples/ha-storage.hcl > node-2.hcl
#   sed 's/:820/:822/' config/examples/ha-storage.hcl > node-3.hcl
#
# On several machines, use TLS as in file.hcl and for etcd, and sslmode=verify-full in
# connection_url. The variables STRONGROOM_PG_CONNECTION_URL, ETCD_USERNAME and ETCD_PASSWORD keep
# the passwords out of this file.

storage "postgresql" {
  connection_url = "postgres://strongroom:change-me@127.0.0.1:5432/strongroom"
}

ha_storage "etcd" {
  address    = "http://127.0.0.1:2379"
  ha_enabled = true
}

listener "tcp" {
  address         = "127.0.0.1:8200"
  cluster_address = "127.0.0.1:8201"
  tls_disable     = true
}

# URLs of this node: the first one for clients, the second one for the other nodes.
api_addr     = "http://127.0.0.1:8200"
cluster_addr = "https://127.0.0.1:8201"

# Mounts in namespaces cannot use the cloud or pod identity of this server.
disable_server_identity_in_namespaces = true
