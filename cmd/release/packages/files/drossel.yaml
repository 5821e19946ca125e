# Drossel's settings. Each has the name of a flag of "drossel serve"; see "drossel serve --help".
# After a change run "systemctl restart drossel".

# The policy file. Changes to it apply at once.
policy: /etc/drossel/policies.yaml

# Persistent state: access tokens, per-key overrides, and the counts of long limits.
data-dir: /var/lib/drossel

# An access token with full rights. It was generated for this machine on installation.
admin-token-file: /etc/drossel/admin.token

# The secret with which nodes authenticate each other. It was generated for this machine on installation.
secret-file: /etc/drossel/secret

# Memory for counts, in bytes. The default is 1 GiB, or less if the service has a MemoryMax.
#table-bytes: 1073741824


# Callers on other machines
#
# Only programs on this machine can connect, and they need no token. To accept others, uncomment the two
# lines below. Each caller then needs an access token. This command creates one that can only make checks:
#
#   drossel token new shop --token-file /etc/drossel/admin.token > shop.token

# JSON over HTTP, health and metrics.
#http: 0.0.0.0:7080

# gRPC.
#grpc: 0.0.0.0:7070


# A cluster of three machines, here 10.0.0.1, 10.0.0.2 and 10.0.0.3
#
#   1. Copy /etc/drossel/secret and /etc/drossel/admin.token from the first machine to the others.
#      If those have run with their own secret, stop them and empty their /var/lib/drossel.
#   2. On each machine, uncomment the three lines below, and set its own name and address.
#   3. Open port 7946 (TCP and UDP) and port 7947 (TCP) between the machines, and to nobody else.
#   4. Run "systemctl restart --no-block drossel" on each; without --no-block it waits until the node has joined the others.
#      This command then lists all three:
#
#        drossel members --token-file /etc/drossel/admin.token

# The name of this machine in the cluster. It must be unique.
#name: node-1

# The address of this machine, at which the others reach it.
#gossip: 10.0.0.1:7946

# All machines of the cluster. Use the same list on each.
#join: [10.0.0.1:7946, 10.0.0.2:7946, 10.0.0.3:7946]
