/** Fixed examples of ingress-nginx's behaviour. Unlike the tests in nginx_comparison/, these do not need nginx. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { IngressFixture, nginxIngress, type TestRequest } from "./ingress_fixture.test_support.ts";

let fixture: IngressFixture;
beforeAll(async () => {
  fixture = await IngressFixture.start({ web: 1 });
});
afterAll(() => fixture.close());

async function sendThroughIngress(path: string, annotations: Record<string, string>, request: TestRequest | string) {
  const ingress = nginxIngress("web", annotations, { paths: [{ path, type: "ImplementationSpecific", to: "web" }] });
  expect(await fixture.apply(ingress)).toEqual([]);
  return fixture.send(request);
}

test.each([
  ["/", "/", "/static/app.css", "/static/app.css"],
  ["/v1/(.*)", "/index.php?route=$1", "/v1/items?page=2", "/index.php?route=items&page=2"],
  ["/v1/(.*)", "/index.php?route=$1?", "/v1/a%26b?page=2", "/index.php?route=a%26b"],
  ["/app(/|$)(.*)", "/$2", "/app/why%3F.txt?dl=1", "/why%3F.txt?dl=1"],
  ["/", "/base$uri", "/a%20b", "/base/a%20b"],
  ["/u/(?<name>\\w+)", "/$namespace/$name", "/u/ann", "/shop/ann"],
  ["/(.*)", "$1", "/x", "/x"],
  ["/", "/x?from=$uri", "/a%0D%0Ab", "/x?from=/a%0D%0Ab"],
])("path %s with rewrite-target %s forwards %s as %s", async (path, rewriteTarget, target, expected) => {
  expect((await sendThroughIngress(path, { "rewrite-target": rewriteTarget }, target)).backendRequest?.target).toBe(
    expected,
  );
});

test.each<[Record<string, string>, string, string]>([
  [{ "permanent-redirect": "https://new.test:80$request_uri" }, "/a%2Fb?c", "301 https://new.test:80/a%2Fb?c"],
  [{ "permanent-redirect": "https://new.test/a%20b?c" }, "/x?y", "301 https://new.test/a%20b?c"],
  [{ "temporal-redirect": "/there", "temporal-redirect-code": "307" }, "/", "307 http://shop.test:8080/there"],
  [{ "temporal-redirect": "https://$host$uri" }, "/a%0D%0Ab", "302 https://shop.test/a%0D%0Ab"],
  [{ "app-root": "/login$is_args$args" }, "/?a=1", "302 http://shop.test:8080/login?a=1"],
  [{ "force-ssl-redirect": "true" }, "/a%2F/?b", "308 https://shop.test/a%2F/?b"],
  [{ "force-ssl-redirect": "true", "permanent-redirect": "https://new.test" }, "/", "301 https://new.test"],
])("with the annotations %j, a request for %s gets the redirect %s", async (annotations, target, expected) => {
  const { status, headers } = await sendThroughIngress("/", annotations, { target, host: "shop.test:8080" });
  expect(`${status} ${headers.location}`).toBe(expected);
});

test("from-to-www-redirect keeps the port, the path and the query", async () => {
  const { status, headers } = await sendThroughIngress(
    "/",
    { "from-to-www-redirect": "true" },
    { target: "/a/?b", host: "www.shop.test:81" },
  );
  expect([status, headers.location]).toEqual([308, "http://shop.test:81/a/?b"]);
});

test("enable-cors sends a literal * by default and never echoes an unlisted origin", async () => {
  const allowOriginHeader = async (annotations: Record<string, string>) => {
    const request = { target: "/", headers: { origin: "https://other.test" } };
    return (await sendThroughIngress("/", { "enable-cors": "true", ...annotations }, request)).headers[
      "access-control-allow-origin"
    ];
  };
  expect(await allowOriginHeader({})).toBe("*");
  expect(await allowOriginHeader({ "cors-allow-origin": "https://a.test, *" })).toBe("*");
  expect(await allowOriginHeader({ "cors-allow-origin": "https://a.test" })).toBeUndefined();
  expect(await allowOriginHeader({ "cors-allow-origin": "https://*.test" })).toBe("https://other.test");
});
