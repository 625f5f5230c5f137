import type { RealApp } from "../real_app.ts";
import type { Visitor } from "../visitor.ts";

const [user, password] = ["ada", "made-for-the-test"];

/** Calls the XML-RPC API. `fields` are XML values by name. */
async function call(
  visitor: Visitor,
  login: readonly string[],
  method: string,
  fields: Readonly<Record<string, string>>,
): Promise<string> {
  const members = Object.entries(fields).map(
    ([name, xml]) => `<member><name>${name}</name><value>${xml}</value></member>`,
  );
  const values = ["1", ...login, `<struct>${members.join("")}</struct>`];
  const params = values.map((xml) => `<param><value>${xml}</value></param>`).join("");
  const request = `<methodCall><methodName>${method}</methodName><params>${params}</params></methodCall>`;
  const response = await visitor.read("/xmlrpc.php", ["--data-binary", request]);
  if (response.includes("<fault>")) throw new Error(`${method} failed: ${response}`);
  return response;
}

export const publishAs =
  (...login: [user: string, password: string]): RealApp["publish"] =>
  async (visitor, title, text) => {
    const post = await call(visitor, login, "wp.newPost", {
      post_title: title,
      post_content: text,
      post_status: "publish",
    });
    const bits = `<base64>${btoa(text)}</base64>`;
    const upload = await call(visitor, login, "wp.uploadFile", { name: `${title}.txt`, type: "text/plain", bits });
    return [`/?p=${/<string>(\d+)</.exec(post)?.[1]}`, `${/\/wp-content\/uploads\/[^<]+/.exec(upload)?.[0]}`];
  };

export async function installWordpress(visitor: Visitor): Promise<void> {
  await visitor.submit("/wp-admin/install.php?step=2", {
    weblog_title: "Logbook",
    user_name: user,
    admin_password: password,
    admin_password2: password,
    admin_email: "ada@example.com",
  });
}

export const wordpress: RealApp = {
  name: "wordpress",
  images: { "wordpress:6": "wordpress:6", "mariadb:10": "mariadb:10" },
  webService: "wordpress",

  install: installWordpress,

  async logIn(visitor) {
    await visitor.submit("/wp-login.php", { log: user, pwd: password });
  },

  publish: publishAs(user, password),

  // Debian has one version of WordPress, so the update is the usual change of its upload limit.
  version: async (visitor) =>
    /Maximum upload file size: (\d+ MB)/.exec(await visitor.read("/wp-admin/media-new.php"))?.[1],
  firstVersion: "2 MB",
  update: {
    version: "64 MB",
    async edit(owner) {
      await owner.write("uploads.ini", "upload_max_filesize = 64M\npost_max_size = 64M\n");
      const volume = "      - wordpress:/var/www/html\n";
      const file = "      - ./uploads.ini:/usr/local/etc/php/conf.d/uploads.ini\n";
      await owner.replace("compose.yaml", volume, volume + file);
    },
  },

  // Apache keeps running, and responds to every request with 500.
  badUpdate: {
    cause: /\b500\b/,
    isRolledBack: true,
    edit: (owner) => owner.replace("compose.yaml", "WORDPRESS_DB_USER: wordpress", "WORDPRESS_DB_USER: wordpres"),
  },
};
