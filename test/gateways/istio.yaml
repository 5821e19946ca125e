# Istio's ingress gateway asks Drossel before it forwards a request. envoy.yaml explains the settings.
#
# Replace drossel.default with the name and namespace of Drossel's Service, add the access token, and run
# kubectl apply -f istio.yaml. Behind a load balancer, set gatewayTopology.numTrustedProxies or
# externalTrafficPolicy: Local, or all clients have the same address.
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: {name: drossel, namespace: istio-system}
spec:
  workloadSelector:
    labels: {istio: ingressgateway}
  configPatches:
  - applyTo: HTTP_FILTER
    match:
      context: GATEWAY
      listener:
        filterChain:
          filter:
            name: envoy.filters.network.http_connection_manager
            subFilter: {name: envoy.filters.http.router}
    patch:
      operation: INSERT_BEFORE
      value:
        name: envoy.filters.http.ratelimit
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
          domain: edge
          timeout: 0.300s
          failure_mode_deny: false
          rate_limit_service:
            transport_api_version: V3
            grpc_service:
              envoy_grpc:
                cluster_name: outbound|7070||drossel.default.svc.cluster.local
                authority: drossel.default.svc.cluster.local
              # The access token from drossel token new. Without it, requests pass without limits.
              # initial_metadata: [{key: authorization, value: Bearer drossel_...}]
  - applyTo: VIRTUAL_HOST
    match: {context: GATEWAY}
    patch:
      operation: MERGE
      value:
        rate_limits:
        - actions:
          - remote_address: {}
          - request_headers: {header_name: ":method", descriptor_key: method}
          - request_headers: {header_name: ":authority", descriptor_key: host, skip_if_absent: true}
          - request_headers: {header_name: ":path", descriptor_key: route, skip_if_absent: true}
          - request_headers: {header_name: x-api-key, descriptor_key: api_key, skip_if_absent: true}
          - request_headers: {header_name: authorization, descriptor_key: api_key, skip_if_absent: true}
        request_headers_to_remove: [x-drossel-user, x-drossel-tenant, x-drossel-tier,
          x_drossel-user, x_drossel-tenant, x_drossel-tier, x-drossel_user, x-drossel_tenant, x-drossel_tier,
          x_drossel_user, x_drossel_tenant, x_drossel_tier]
        request_headers_to_add:
        - header: {key: x-drossel-user, value: "%DYNAMIC_METADATA(envoy.filters.http.ratelimit:user)%"}
        - header: {key: x-drossel-tenant, value: "%DYNAMIC_METADATA(envoy.filters.http.ratelimit:tenant)%"}
        - header: {key: x-drossel-tier, value: "%DYNAMIC_METADATA(envoy.filters.http.ratelimit:tier)%"}
