// Finds the pattern of a request's route, with the prefixes of its routers and mounts.

type Params = Record<string, string | string[] | undefined>;

interface Match {
  path?: string;
  params?: Params;
  pattern?: unknown;
}

/** An entry of a router of Express. Older versions store a match in the layer, and without its pattern. */
interface Layer extends Match {
  route?: unknown;
  handle?: { stack?: Layer[] };
  match?(path: string): Match | boolean;
}

interface Routed {
  /** In Fastify. */
  routeOptions?: { url?: string };
  /** The rest is in Express. */
  route?: { path: unknown };
  baseUrl?: string;
  app: { path(): string; _router?: { stack: Layer[] }; router: { stack: Layer[] } };
}

/** Returns the pattern in Express or Fastify, or undefined if the request has not reached a route. */
export function patternOf(request: object): string | undefined {
  const { routeOptions, route, baseUrl, app } = request as Routed;
  if (!route) {
    return routeOptions?.url;
  }
  if (!baseUrl) {
    return String(route.path);
  }
  // baseUrl has the client's spelling and the values of parameters, so it would give each path a bucket.
  const mount = app.path().split("/").filter(Boolean);
  const rest = baseUrl.split("/").slice(1 + mount.length);
  const prefix = prefixOf((app._router ?? app.router).stack, route, `/${rest.join("/")}`);
  const base = prefix === undefined ? baseUrl.toLowerCase() : ["", ...mount].join("/") + prefix;
  return route.path === "/" ? base : base + String(route.path);
}

/** A request of Hono. Its helper `hono/route` has the same routes, but older versions lack it. */
interface HonoRouted {
  matchedRoutes: { method: string; path: string }[];
  routeIndex: number;
}

/** Returns the pattern in Hono, or undefined in `app.use`, whose pattern covers many routes. */
export function patternInHono({ matchedRoutes, routeIndex }: HonoRouted): string | undefined {
  const route = matchedRoutes[routeIndex];
  return route?.method === "ALL" ? undefined : route?.path;
}

/** Returns the patterns of the routers that lead to `route` and have matched `base`. */
function prefixOf(stack: Layer[], route: unknown, base: string): string | undefined {
  for (const layer of stack) {
    if (layer.route === route && base === "/") {
      return "";
    }
    const nested = layer.handle?.stack;
    const match = nested && layer.match?.(base);
    if (match) {
      const { path = "", params = {}, pattern } = match === true ? layer : match;
      const inner = prefixOf(nested, route, base.slice(path.length) || "/");
      if (inner !== undefined) {
        return (pattern ? String(pattern) : withNames(path, params)).replace(/\/$/, "") + inner;
      }
    }
  }
  return undefined;
}

/** Replaces the values of parameters by their names. */
function withNames(path: string, params: Params): string {
  let rest = Object.keys(params).length > 0 ? decodeURIComponent(path) : path;
  let named = "";
  for (const [name, value] of Object.entries(params).reverse()) {
    const text = [value].flat().join("/");
    const segment = `${rest}/`.lastIndexOf(`/${text}/`);
    const at = segment >= 0 ? segment + 1 : rest.lastIndexOf(text);
    if (text && at >= 0) {
      named = `:${name}${rest.slice(at + text.length).toLowerCase()}${named}`;
      rest = rest.slice(0, at);
    }
  }
  return rest.toLowerCase() + named;
}
