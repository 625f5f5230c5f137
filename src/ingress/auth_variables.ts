/** Expands the nginx variables ("$name" or "${name}") in forward-authentication annotations such as auth-url. */

const supportedVariables = [
  "args",
  "best_http_host",
  "escaped_request_uri",
  "host",
  "is_args",
  "pass_access_scheme",
  "pass_port",
  "pass_server_port",
  "proxy_add_x_forwarded_for",
  "query_string",
  "remote_addr",
  "remote_user",
  "req_id",
  "request_id",
  "request_method",
  "request_uri",
  "scheme",
  "server_port",
  "uri",
] as const;

export type AuthVariable = (typeof supportedVariables)[number] | `${"http" | "cookie" | "arg"}_${string}`;

const variablePattern = /\$(?:\{(\w+)\}|(\w*))/g;

const isAuthVariable = (name: string): name is AuthVariable =>
  supportedVariables.some((known) => known === name) || /^(http|cookie|arg)_\w/.test(name);

/** Returns the first unsupported variable in a template, exactly as it is written there. */
export function unsupportedVariable(template: string): string | undefined {
  return [...template.matchAll(variablePattern)].find(
    ([, bracedName, bareName]) => !isAuthVariable((bracedName ?? bareName ?? "").toLowerCase()),
  )?.[0];
}

/** Replaces each variable with its value. Values are not expanded again, even if they contain "$". */
export function expandVariables(template: string, valueOfVariable: (name: AuthVariable) => string): string {
  return template.replace(variablePattern, (_, bracedName: string | undefined, bareName: string | undefined) => {
    const name = (bracedName ?? bareName ?? "").toLowerCase();
    return isAuthVariable(name) ? valueOfVariable(name) : "";
  });
}
