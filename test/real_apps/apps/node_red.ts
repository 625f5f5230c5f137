import type { RealApp } from "../real_app.ts";

export const nodeRed: RealApp = {
  name: "node-red",
  images: { "nodered/node-red:4.0": "node-red:4.0", "nodered/node-red:4.1": "node-red:4.1" },
  webService: "node-red",

  async publish(visitor, title, text) {
    const nodes = [
      { id: `${title}-in`, type: "http in", method: "get", url: `/${title}`, wires: [[`${title}-page`]] },
      { id: `${title}-page`, type: "template", field: "payload", template: text, wires: [[`${title}-out`]] },
      { id: `${title}-out`, type: "http response", wires: [] },
    ];
    await visitor.postJson("/flow", { label: title, nodes });
    return [`/${title}`];
  },

  version: async (visitor) => /"version":"(\d+\.\d+)/.exec(await visitor.read("/settings"))?.[1],
  firstVersion: "4.0",
  update: { version: "4.1", edit: (owner) => owner.replace("compose.yaml", "node-red:4.0", "node-red:4.1") },

  // Node-RED runs, but on another port than the domain's.
  badUpdate: {
    cause: /\b1880\b/,
    isRolledBack: true,
    edit: (owner) => owner.replace("compose.yaml", "    environment:\n", "    environment:\n      - PORT=1881\n"),
  },
};
