import { expect, test } from "bun:test";
import { SeededRandom } from "../../../sim/random.ts";
import { generatedValues, withGenerated } from "./generated.ts";
import { readInput } from "./read.ts";

/** A Compose template in Coolify's format. Wherry generates the values of its SERVICE_* variables. */
const template = `
services:
  web:
    image: a
    exclude_from_hc: true
    environment:
      - SERVICE_URL_SHOP_3000
      - HOST=$SERVICE_FQDN_SHOP
      - KEY=$\{SERVICE_PASSWORD_64_KEY}
      - OTHER=$\{SERVICE_USER_OTHER:-admin}
    volumes:
      - data:/data
      - {type: bind, source: ./app.conf, target: /app.conf, content: "user $SERVICE_USER_DB"}
  api:
    image: b
    environment: [SERVICE_URL_SHOP=/api, SERVICE_REALBASE64_SALT]
`;
const random = new SeededRandom(1);
const domain = "ip-192-0-2-1.sslip.io";

const read = (variables: Record<string, string>, text = template) =>
  readInput({ files: new Map([["compose.yaml", { bytes: Buffer.from(text) }]]), defaultProject: "shop", variables });

async function readIngresses(variables: Record<string, string>, text = template) {
  const { objects, problem } = await read(variables, text);
  expect(problem).toBeUndefined();
  return objects.flatMap(({ object }) => (object.kind === "Ingress" ? [object] : []));
}

test.each([
  ["shop.example.com", ["SERVICE_URL_SHOP_3000"]],
  ["web:3000=shop.example.com", ["SERVICE_URL_SHOP_3000"]],
  ["web:9000=shop.example.com", []],
  ["api=shop.example.com", []],
])("the domain %s sets the variables %j", async (host, names) => {
  const files = new Map([["compose.yaml", { bytes: Buffer.from(template.replace("SHOP=/api", "API=/api")) }]]);
  const { variables } = await readInput({ files, defaultProject: "shop", host });
  expect(variables.flatMap(({ name, isSetByHost }) => (isSetByHost ? name : []))).toEqual(names);
  expect("SERVICE_URL_SHOP_3000" in generatedValues(variables, random, { domain })).toBe(names.length === 0);
});

test("rejects a template until its secrets are generated, and then reuses the stored values", async () => {
  const { problem, variables } = await read({ SERVICE_PASSWORD_64_KEY: "" });
  expect(problem).toContain("SERVICE_PASSWORD_64_KEY has no value");
  expect(problem).toContain("SERVICE_REALBASE64_SALT has no value");
  const stored = generatedValues(variables, random, { domain });
  expect(stored).toEqual({
    SERVICE_URL_SHOP_3000: expect.stringMatching(/^http:\/\/shop-\w{8}\.ip-192-0-2-1\.sslip\.io$/),
    SERVICE_PASSWORD_64_KEY: expect.stringMatching(/^[A-Za-z0-9]{64}$/),
    SERVICE_USER_DB: expect.stringMatching(/^[a-z][A-Za-z0-9]{15}$/),
    SERVICE_REALBASE64_SALT: expect.stringMatching(/^[\w+/]{43}=$/),
  });
  expect(generatedValues(variables, random, { stored, domain: "apps.example.com" })).toEqual(stored);
  expect(generatedValues([], random, { stored })).toEqual(stored);
  expect(generatedValues(variables, random, { previouslySetNames: Object.keys(stored) })).toEqual({});
  const host = stored.SERVICE_URL_SHOP_3000?.slice("http://".length) ?? "";
  const backend = { service: { port: { number: 3000 } } };
  expect(await readIngresses(withGenerated({ SERVICE_PASSWORD_64_KEY: "" }, stored))).toMatchObject([
    { spec: { rules: [{ host, http: { paths: [{ path: "/", backend }] } }] } },
    { spec: { rules: [{ host, http: { paths: [{ path: "/api" }] } }] } },
  ]);
  const json = JSON.stringify((await read(stored)).objects);
  for (const text of [host, `user ${stored.SERVICE_USER_DB}`])
    expect(json).toContain(Buffer.from(text).toString("base64"));
});

test("a user-provided domain replaces the generated domain and gets a TLS certificate", async () => {
  const { variables } = await read({});
  const stored = generatedValues(variables, random, { domain });
  const userValues = { SERVICE_FQDN_SHOP: "shop.example.com" };
  expect(
    await readIngresses(withGenerated(userValues, generatedValues(variables, random, { userValues, stored, domain }))),
  ).toMatchObject(
    Array(2).fill({
      metadata: { annotations: { "wherry.io/tls": "auto" } },
      spec: { rules: [{ host: "shop.example.com" }] },
    }),
  );
});

test("a SERVICE_URL variable for an external service does not create an Ingress", async () => {
  const text = "services: {web: {image: a, environment: [SERVICE_URL_PAYMENTS]}}";
  expect(generatedValues((await read({}, text)).variables, random, { domain })).toEqual({});
  expect(await readIngresses({ SERVICE_URL_PAYMENTS: "https://pay.example.com" }, text)).toEqual([]);
});

test("an entry with a generated value defines its own name, and a mount's content keeps other variables", async () => {
  const volumes = [{ type: "bind", source: "./a", target: "/a", content: `$X $$ $\{env:Y} $SERVICE_PASSWORD_A` }];
  const web = { image: "a", environment: ["WORD=$SERVICE_PASSWORD_A"], command: ["--login=$WORD"], volumes };
  const { objects, variables, notes } = await read(
    { SERVICE_PASSWORD_A: "sesame" },
    JSON.stringify({ services: { web } }),
  );
  const values = objects.flatMap(({ object }) => Object.values(object.data ?? {}).map((one) => atob(`${one}`)));
  expect(values).toEqual(expect.arrayContaining(["--login=sesame", `$X $$ $\{env:Y} sesame`]));
  expect([variables.filter(({ isNeeded }) => isNeeded), notes]).toEqual([[], []]);
});

test("the app's certificate setting also applies if a variable names the same domain", async () => {
  const text = "services: {web: {image: a, expose: [80], environment: [SERVICE_URL_WEB]}}";
  const { objects } = await readInput({
    files: new Map([["compose.yaml", { bytes: Buffer.from(text) }]]),
    defaultProject: "shop",
    host: "site.home.arpa",
    tls: "internal",
    variables: { SERVICE_URL_WEB: "https://site.home.arpa" },
  });
  expect(objects.filter(({ object }) => object.kind === "Ingress")).toMatchObject([
    { object: { metadata: { annotations: { "wherry.io/tls": "internal" } } } },
  ]);
});
