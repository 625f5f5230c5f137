import { describe, expect, test } from "bun:test";
import { type Answer, wherry } from "../../cluster.test_support.ts";

const settings = {
  apiVersion: "v1",
  kind: "ConfigMap",
  metadata: { name: "settings", namespace: "default", managedFields: [{ manager: "x" }] },
  data: { colour: "blue", size: "1" },
};
const answer: Answer = ({ method }) => {
  if (method === "GET" || method === "PATCH") return settings;
  return undefined;
};

describe("edit", () => {
  test("sends what was changed, and nothing else", async () => {
    let shown = "";
    const { out, requests } = await wherry(["edit", "cm", "settings"], {
      answer,
      edit: (text) => {
        shown = text;
        return text.replace("colour: blue", "colour: red").replace(/ {2}size: .*\n/, "");
      },
    });
    expect(out).toBe("configmap/settings edited\n");
    expect(shown).toStartWith("# Please edit the object below.");
    expect(shown).not.toContain("managedFields");
    expect(requests[1]).toMatchObject({ method: "PATCH", body: { data: { colour: "red", size: null } } });
  });

  test("what is left as it was, or empty, changes nothing", async () => {
    const same = await wherry(["edit", "cm/settings"], { answer });
    expect(same).toMatchObject({ code: 0, err: "Edit cancelled, no changes made.\n" });
    const empty = await wherry(["edit", "cm/settings"], { answer, edit: () => "# nothing\n" });
    expect(empty).toMatchObject({ code: 0, err: "Edit cancelled, saved file was empty.\n" });
    expect([...same.requests, ...empty.requests].some(({ method }) => method === "PATCH")).toBe(false);
  });

  test("what the server refuses, or nobody can read, is opened again with the reason", async () => {
    const refusal = {
      kind: "Status",
      status: "Failure",
      reason: "Invalid",
      code: 422,
      details: { kind: "ConfigMap", name: "settings", causes: [{ field: "data.colour", message: "no such colour" }] },
    };
    const seen: string[] = [];
    const { code, err } = await wherry(["edit", "cm/settings"], {
      answer: ({ method }) => (method === "PATCH" ? Response.json(refusal, { status: 422 }) : settings),
      edit: (text) => {
        seen.push(text);
        if (seen.length === 1) return "kind: {\n";
        return seen.length === 2 ? text.replace("kind: {", JSON.stringify({ ...settings, data: {} })) : text;
      },
    });
    expect(seen[1]).toContain("# The edited file had a syntax error: ");
    expect(seen[2]).toContain('# configmaps "settings" was not valid:\n# * data.colour: no such colour\n');
    expect(code).toBe(1);
    expect(err).toEndWith(
      'A copy of your changes has been stored to "/tmp/edited.yaml"\nerror: Edit cancelled, no valid changes were saved.\n',
    );
  });

  test("another name is another object", async () => {
    const { code, err, requests } = await wherry(["edit", "cm/settings"], {
      answer,
      edit: (text) => text.replace("name: settings", "name: other"),
    });
    expect({ code, asked: requests.length }).toEqual({ code: 1, asked: 1 });
    expect(err).toContain("At least one of apiVersion, kind and name was changed");
  });
});
