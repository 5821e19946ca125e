# Envoy asks a node of Drossel before it forwards a request.
#
# UNTRIED with a real Envoy. The tests validate this file against Envoy's API definitions, and test the node's
# side of the protocol, but not the two together. Start a node with policies for the descriptors, such as
#
#   version: 1
#   policies:
#     edge.address:
#       when: {domain: edge, descriptor: remote_address}
#       key: [remote_address]
#       limits: [{rate: 100/min}]
#     edge.path:
#       when: {domain: edge, descriptor: "remote_address,path", path: "/v1/search*"}
#       key: [remote_address]
#       limits: [{rate: 10/min}]
#
#   drossel serve --grpc 127.0.0.1:7070 --policy limits.yaml
#
# and then envoy -c envoy.yaml. A request is charged to both policies, or to none if one of them denies.
static_resources:
  listeners:
  - name: edge
    address: {socket_address: {address: 127.0.0.1, port_value: 8080}}
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: edge
          # remote_address is the address of the connection, unless this many trusted proxies are in front of
          # Envoy.
          use_remote_address: true
          xff_num_trusted_hops: 0
          # Normalize paths, or clients can bypass a limit on /v1/search with /v1//search or /v1/%73earch.
          normalize_path: true
          merge_slashes: true
          path_with_escaped_slashes_action: UNESCAPE_AND_REDIRECT
          http_filters:
          - name: envoy.filters.http.ratelimit
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
              domain: edge
              # A later answer counts as a failure. This is Envoy's default, and a local decision needs only a
              # fraction of it. Raise it if the nodes are far away.
              timeout: 0.020s
              # If no node answers, false admits the request and true responds with 500. If a node answers but
              # cannot reach the key's owner, the policy's on_unreachable applies.
              failure_mode_deny: false
              # The node's --envoy-headers selects the rate limit headers. Envoy would add its own, some of
              # which contradict them.
              enable_x_ratelimit_headers: "OFF"
              rate_limit_service:
                transport_api_version: V3
                grpc_service:
                  envoy_grpc: {cluster_name: drossel}
                  # The access token from drossel token new, required if the node listens beyond loopback.
                  # initial_metadata: [{key: authorization, value: Bearer drossel_...}]
          - name: envoy.filters.http.router
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
          route_config:
            virtual_hosts:
            - name: edge
              domains: ["*"]
              # Each entry produces one descriptor.
              rate_limits:
              - actions:
                - remote_address: {}
              - actions:
                - remote_address: {}
                - request_headers: {header_name: ":path", descriptor_key: path}
              routes:
              - match: {prefix: /}
                route: {cluster: backend}
  clusters:
  - name: drossel
    type: STRICT_DNS
    connect_timeout: 0.250s
    # Any node answers for every key. List several, or one on this Envoy's machine.
    load_assignment:
      cluster_name: drossel
      endpoints:
      - lb_endpoints:
        - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 7070}}}
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config: {http2_protocol_options: {}}
    # A node fails its health check before it stops. The service_name "ratelimit" of Envoy's own service works
    # too.
    health_checks:
    - timeout: 1s
      interval: 5s
      unhealthy_threshold: 2
      healthy_threshold: 1
      grpc_health_check: {}
  - name: backend
    type: STRICT_DNS
    connect_timeout: 1s
    load_assignment:
      cluster_name: backend
      endpoints:
      - lb_endpoints:
        - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 9000}}}
