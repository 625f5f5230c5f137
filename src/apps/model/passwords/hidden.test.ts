import { expect, test } from "bun:test";
import { anyObject } from "../../../client/rest/object.ts";
import { fieldOf } from "../../../lib/record.ts";
import { withHiddenPassword } from "./hidden.ts";

const entry = { variable: "WORD", accounts: [], keys: ["AUTH"], prefixes: ["-p"], passwords: ["old"] };
const password = `a'b $$c $(d) "e`;
const pod = (fields: object) => anyObject({ kind: "Pod", spec: { containers: [{ name: "web", ...fields }] } });

test("a shell gives a moved health check the same arguments", () => {
  const readinessProbe = { exec: { command: ["printf", "%s|", "two words", "-pold"] } };
  const [workload, secret] = withHiddenPassword([pod({ readinessProbe })], entry, password);
  expect(JSON.stringify(workload)).not.toContain("a'b");
  const env = { WHERRY_SECRET_1: atob(String(fieldOf(secret, "data", "WHERRY_SECRET_1"))) };
  const { stdout } = Bun.spawnSync(["/bin/sh", "-c", 'eval "$WHERRY_SECRET_1"'], { env });
  expect(stdout.toString()).toBe(`two words|-p${password}|`);
});

test("workloads that share a Secret keep their own arguments", () => {
  const env = [{ name: "AUTH", value: "old" }];
  const pods = ["serve -pold", "clean -pold"].map((line) => pod({ env, args: [line] }));
  const [first, second, ...secrets] = withHiddenPassword(pods, entry, password);
  expect([first, second]).toMatchObject(
    [1, 2].map((n) => ({ spec: { containers: [{ args: [`$(WHERRY_SECRET_${n})`] }] } })),
  );
  expect(secrets.map(({ data }) => data)).toEqual([
    {
      AUTH: btoa(password),
      WHERRY_SECRET_1: btoa(`serve -p${password}`),
      WHERRY_SECRET_2: btoa(`clean -p${password}`),
    },
  ]);
});
