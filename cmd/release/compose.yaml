# Three nodes on one machine, to try Drossel and to develop with it:
#
#   docker compose up -d --wait
#   docker compose exec n1 /drossel members
#   docker compose exec -T n1 /drossel policy apply - < limits.yaml
#   docker compose exec n1 /drossel token new shop    creates an access token for a client
#
# Programs on this machine call 127.0.0.1:7080 (JSON) or 127.0.0.1:7070 (gRPC). Other containers call n1, n2 or n3
# at the same ports. Other machines cannot connect. DROSSEL_IMAGE overrides the image, which is drossel by default.
name: drossel

x-node: &node
  image: ${DROSSEL_IMAGE:-drossel}
  command:
    - serve
    - --gossip=:7946
    - --join=n1:7946,n2:7946,n3:7946
    - --expect=2 # a quorum, so that there is only ever one cluster
    - --grpc=:7070
    - --http=:7080
    - --secret-file=/keys/secret
    - --admin-token-file=/keys/admin-token
    - --data-dir=/data
  environment:
    DROSSEL_TOKEN_FILE: /keys/admin-token # for commands that are run in the container
  user: "65532:65532"
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  stop_grace_period: 135s # for a large handoff, and --drain-timeout after it
  healthcheck: # succeeds once the node is ready, and consumes nothing
    test: [CMD, /drossel, check, health, "1", --limit=1/s, --cost=0]
    interval: 10s
    start_period: 1m
    start_interval: 1s
  depends_on:
    keys: {condition: service_completed_successfully}

services:
  # Generates the cluster secret and the admin token, once.
  keys:
    image: busybox:1.37
    network_mode: none
    volumes: ["keys:/keys", "n1:/data/n1", "n2:/data/n2", "n3:/data/n3"]
    command:
      - sh
      - -euc
      - |
        umask 077
        random() { head -c 32 /dev/urandom | od -An -v -tx1 | tr -d ' \n'; }
        make() { # writes a file atomically, unless it exists
          [ -e "/keys/$$1" ] || { echo "$$2" >"/keys/$$1.new" && mv "/keys/$$1.new" "/keys/$$1"; }
        }
        make secret "$$(random)"
        make admin-token "drossel_$$(random)"
        chown -R 65532:65532 /keys /data

  n1:
    <<: *node
    hostname: n1
    volumes: ["keys:/keys:ro", "n1:/data"]
    ports: ["127.0.0.1:7070:7070", "127.0.0.1:7080:7080"]
  n2:
    <<: *node
    hostname: n2
    volumes: ["keys:/keys:ro", "n2:/data"]
  n3:
    <<: *node
    hostname: n3
    volumes: ["keys:/keys:ro", "n3:/data"]

volumes: {keys: , n1: , n2: , n3: }
