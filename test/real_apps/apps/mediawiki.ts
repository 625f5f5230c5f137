import type { RealApp } from "../real_app.ts";

const volume = "      - images:/var/www/html/images\n";
const settings = "      - ./LocalSettings.php:/var/www/html/LocalSettings.php:ro\n";

export const mediawiki: RealApp = {
  name: "mediawiki",
  images: { "mediawiki:1": "mediawiki:1", "mariadb:10": "mariadb:10" },
  webService: "mediawiki",

  // As the image's instructions say: run the installer, and then mount the settings.
  async install(_visitor, owner) {
    await owner.mustRun(
      ...["compose", "exec", "-T", "mediawiki", "php", "maintenance/install.php", "--confpath", "/tmp"],
      ...["--dbserver", "database", "--dbname", "wiki", "--dbuser", "wiki", "--dbpass", "made-for-the-test"],
      ...["--pass", "also-made-for-the-test", "Logbook", "Ada"],
    );
    await owner.replace("compose.yaml", volume, volume + settings);
    await owner.mustRun("deploy");
  },
  installedRelease: 2,

  async publish(visitor, title, text) {
    await visitor.submit("/api.php", { action: "edit", format: "json", title, text, token: "+\\" });
    return [`/index.php?title=${title}`];
  },

  // Debian has one version of MediaWiki, so the update changes a variable.
  version: async (visitor) => /(\w+) edition/.exec(await visitor.read("/"))?.[1],
  firstVersion: "First",
  update: {
    version: "Second",
    async edit(owner) {
      await owner.resetFiles();
      await owner.replace("compose.yaml", volume, volume + settings);
      await owner.replace("compose.yaml", "EDITION: First", "EDITION: Second");
    },
  },

  // "/" still redirects to the main page, which fails.
  badUpdate: {
    cause: /500 after a redirect/,
    isRolledBack: true,
    edit: (owner) => owner.replace("compose.yaml", "EDITION:", "PAGE_HOOK: missing\n      EDITION:"),
  },
};
