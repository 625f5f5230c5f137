export const wordpress = `# description: A website or blog, with MariaDB
# documentation: https://wordpress.org/documentation/
# tags: blog, cms, website
# tested-with: WordPress 6.1 and MariaDB 10.11 from Debian 12, in images that follow the official ones
# login-path: /wp-admin/
# user: admin
# password: $SERVICE_PASSWORD_ADMIN

services:
  wordpress:
    image: wordpress:latest
    restart: unless-stopped
    depends_on:
      db:
        condition: service_healthy
    environment:
      SERVICE_URL_WORDPRESS_80:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_NAME: wordpress
      WORDPRESS_DB_USER: wordpress
      WORDPRESS_DB_PASSWORD: $SERVICE_PASSWORD_DB
      WORDPRESS_CONFIG_EXTRA: |
        define('WP_HOME', '\${SERVICE_URL_WORDPRESS:?the app needs a domain}');
        define('WP_SITEURL', WP_HOME);
        // Behind a CDN that speaks HTTP to the server, WordPress would redirect to HTTPS forever.
        if (strpos(WP_HOME, 'https:') === 0) $$_SERVER['HTTPS'] = 'on';
      # These apply only to the first start. Change them in WordPress afterwards.
      SITE_TITLE: \${SITE_TITLE:-My site}
      ADMIN_EMAIL: \${ADMIN_EMAIL:-}
      ADMIN_PASSWORD: $SERVICE_PASSWORD_ADMIN
    # Apache starts only after WordPress is installed, so that no visitor ever sees the installer.
    command:
      - bash
      - -ec
      - |
        # The image's entrypoint copies WordPress only before it starts Apache, so it gets one that does nothing.
        stub=$$(mktemp -d)
        ln -s /bin/true "$$stub/apache2-foreground"
        PATH="$$stub:$$PATH" docker-entrypoint.sh apache2-foreground
        setpriv --reuid www-data --regid www-data --init-groups php <<'END'
        <?php
        // WordPress exits with 0 if it cannot reach its database.
        register_shutdown_function(function () { if (!defined('IS_INSTALLED')) exit(1); });
        function wp_new_blog_notification() {}
        define('WP_INSTALLING', true);
        $$_SERVER['HTTP_HOST'] = parse_url(getenv('SERVICE_URL_WORDPRESS_80'), PHP_URL_HOST);
        require 'wp-load.php';
        require ABSPATH . 'wp-admin/includes/upgrade.php';
        if (!is_blog_installed() || !get_users(['number' => 1])) {
          $$email = getenv('ADMIN_EMAIL') ?: 'admin@' . $$_SERVER['HTTP_HOST'];
          wp_install(getenv('SITE_TITLE'), 'admin', $$email, true, '', wp_slash(getenv('ADMIN_PASSWORD')));
        }
        define('IS_INSTALLED', true);
        END
        { echo upload_max_filesize=64M; echo post_max_size=64M; } >/usr/local/etc/php/conf.d/00-uploads.ini
        unset ADMIN_PASSWORD
        exec apache2-foreground
    volumes:
      - files:/var/www/html
    healthcheck:
      # Any status below 500 passes, because plugins hide or protect the login page.
      test: [CMD-SHELL, "curl -sS -o /dev/null -w '%{http_code}' http://127.0.0.1/wp-login.php | grep -q '^[1-4]'"]
      interval: 1m
      start_period: 5m
      start_interval: 2s

  db:
    image: mariadb:10
    restart: unless-stopped
    environment:
      MARIADB_DATABASE: wordpress
      MARIADB_USER: wordpress
      MARIADB_PASSWORD: $SERVICE_PASSWORD_DB
      MARIADB_ROOT_PASSWORD: $SERVICE_PASSWORD_DBROOT
      MARIADB_ROOT_HOST: localhost
      MARIADB_AUTO_UPGRADE: "1"
    volumes:
      - db:/var/lib/mysql
    healthcheck:
      test: [CMD, healthcheck.sh, --connect, --innodb_initialized]
      interval: 30s
      start_period: 5m
      start_interval: 2s
    labels:
      wherry.io/backup-dump-command: MYSQL_PWD="$$MARIADB_ROOT_PASSWORD" mariadb-dump -u root --single-transaction wordpress

volumes:
  files:
  db:
`;
