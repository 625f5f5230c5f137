import { join } from "node:path";
import type { AppHost } from "../app_host.ts";
import type { RealApp } from "../real_app.ts";
import { type Page, Visitor } from "../visitor.ts";

/** Speaks MQTT over a WebSocket through the domain. A path is a topic, and its page has the retained message. */
class MqttVisitor extends Visitor {
  readonly #host: AppHost;

  constructor(host: AppHost, domain: string) {
    super(host, domain);
    this.#host = host;
  }

  override async request(topic: string, _flags?: readonly string[], message = ""): Promise<Page> {
    const args = [join(import.meta.dirname, "mqtt_client.ts"), this.address, new URL(this.origin).host, topic, message];
    const { code, stdout, stderr } = await this.#host.client(process.execPath, args, { env: { NO_PROXY: "*" } });
    return { status: code === 0 ? 200 : 0, body: stdout + stderr };
  }
}

export const mosquitto: RealApp = {
  name: "mosquitto",
  images: { "eclipse-mosquitto:2": "mosquitto:2" },
  webService: "mosquitto",
  webPort: 9001,
  Visitor: MqttVisitor,

  async publish(visitor, title, text) {
    await visitor.read(`/${title}`, [], text);
    return [`/${title}`];
  },

  // Debian has one version of Mosquitto, so the update changes a setting that clients see.
  version: async (visitor) => /QoS \d/.exec(await visitor.read("/"))?.[0],
  firstVersion: "QoS 1",
  update: { version: "QoS 2", edit: (owner) => owner.replace("compose.yaml", "max_qos 1", "max_qos 2") },

  // The domain still works, but the published port is closed.
  badUpdate: {
    cause: /\b1883\b/,
    isRolledBack: true,
    edit: (owner) => owner.replace("compose.yaml", "listener 1883", "listener 1884"),
  },
};
