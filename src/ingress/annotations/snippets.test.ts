import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { parseSnippet, snippetRisk } from "./snippets.ts";

test("quotes, comments, escapes and blocks are parsed as nginx parses them", () => {
  const text = `# deny all;\r\nadd_header X "a;}\\" #b" 'c{'; if ($a ~ x#y) {\n\tset $b \${c}d;}`;
  expect(parseSnippet(text)).toEqual([
    { name: "add_header", args: ["X", 'a;}" #b', "c{"] },
    { name: "if", args: ["($a", "~", "x#y)"], block: [{ name: "set", args: ["$b", `\${c}d`] }] },
  ]);
});

const safeSnippets = [
  "",
  "# deny all;\n",
  'more_set_headers "X-Note: deny all; return 403";',
  'add_header Access-Control-Allow-Origin "*" always;',
  'proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection "";',
  "proxy_set_header X-Forwarded-Proto https;",
  'if ($request_uri ~* "\\.(js|css){1,2}$") { expires 1M; }',
  "gzip on; gzip_types text/css; client_max_body_size 0;",
];
const restrictingSnippets = [
  "deny all;",
  '"deny" all;',
  "internal;",
  "location /admin { }",
  "location /admin { add_header X y; }",
  "return 302 /;",
  "rewrite ^/admin / redirect;",
  "if ($http_x != y) { return 444; }",
  "limit_except GET { deny all; }",
  "auth_request /check;",
  "ssl_verify_client on;",
  "valid_referers none;",
  "include /etc/nginx/extra.conf;",
  "access_by_lua_block { ngx.exit(403) }",
  'proxy_set_header X-Debug "";',
  "proxy_set_header Remote-User $user;",
  'set $proxy_upstream_name "other";',
  "add_header X a#b; deny all;",
  "a_directive_of_tomorrow on;",
];

test.each(safeSnippets)("%j is safe to ignore, because it does not restrict access", (text) => {
  expect(snippetRisk(text)).toBeUndefined();
});

test.each([...restrictingSnippets, 'add_header X "open;', "if ($a) { expires 1h;", "expires 1h; }", "expires 1h; \\"])(
  "%j may restrict access",
  (text) => {
    expect(snippetRisk(text)).toBeString();
  },
);

test("a directive that restricts access is detected at any position among safe directives", () => {
  const safeLines = fc.array(fc.constantFrom(...safeSnippets)).map((lines) => lines.join("\n"));
  fc.assert(
    fc.property(
      safeLines,
      fc.constantFrom(...restrictingSnippets),
      safeLines,
      fc.boolean(),
      (before, restrictingLine, after, isNested) => {
        expect(snippetRisk(`${before}\n${after}`)).toBeUndefined();
        expect(
          snippetRisk(`${before}\n${isNested ? `if ($a) { ${restrictingLine} }` : restrictingLine}\n${after}`),
        ).toBeString();
      },
    ),
    { seed: 21 },
  );
});
