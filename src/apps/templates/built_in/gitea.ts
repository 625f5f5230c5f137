export const gitea = `# description: Git hosting with issues and pull requests, with PostgreSQL
# documentation: https://docs.gitea.com/
# tags: git, code, issues
# tested-with: Gitea 1.25 from conda-forge and PostgreSQL 15 from Debian 12, in images that follow the official ones
# login-path: /user/login
# user: gitea-admin
# password: $SERVICE_PASSWORD_ADMIN

services:
  gitea:
    image: gitea/gitea:\${GITEA_VERSION:-latest}
    restart: unless-stopped
    depends_on:
      db:
        condition: service_healthy
    environment:
      SERVICE_URL_GITEA_3000:
      GITEA__server__ROOT_URL: \${SERVICE_URL_GITEA:?the app needs a domain}/
      GITEA__server__DOMAIN: $SERVICE_FQDN_GITEA
      GITEA__server__SSH_DOMAIN: $SERVICE_FQDN_GITEA
      GITEA__server__DISABLE_SSH: "true"
      GITEA__database__DB_TYPE: postgres
      GITEA__database__HOST: db:5432
      GITEA__database__NAME: gitea
      GITEA__database__USER: gitea
      GITEA__database__PASSWD: $SERVICE_PASSWORD_DB
      GITEA__security__SECRET_KEY: $SERVICE_HEX_64_SECRET
      # Without these two, the first visitor would become the administrator.
      GITEA__security__INSTALL_LOCK: "true"
      GITEA__service__DISABLE_REGISTRATION: "true"
      # These apply only to the first start. Change them in Gitea afterwards.
      ADMIN_EMAIL: \${ADMIN_EMAIL:-}
      ADMIN_PASSWORD: $SERVICE_PASSWORD_ADMIN
    volumes:
      - data:/data
    # The check also creates the administrator, which needs the tables that Gitea creates when it starts.
    healthcheck:
      test:
        - CMD-SHELL
        - |
          set -e
          curl -fsS -o /dev/null http://127.0.0.1:3000/api/healthz
          [ ! -e /tmp/has-admin ] || exit 0
          admins=$$(su git -c 'gitea admin user list --admin')
          echo "$$admins" | grep -q '^[0-9][0-9]* ' ||
            su git -c 'gitea admin user create --admin --username gitea-admin --must-change-password=false \\
              --password "$$ADMIN_PASSWORD" --email "$\${ADMIN_EMAIL:-admin@$$GITEA__server__DOMAIN}"'
          touch /tmp/has-admin
      interval: 1m
      start_period: 5m
      start_interval: 2s

  db:
    image: postgres:15
    restart: unless-stopped
    environment:
      POSTGRES_USER: gitea
      POSTGRES_PASSWORD: $SERVICE_PASSWORD_DB
    volumes:
      - db:/var/lib/postgresql/data
    healthcheck:
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, gitea]
      interval: 30s
      start_period: 5m
      start_interval: 2s
    labels:
      wherry.io/backup-dump-command: pg_dump -U gitea --clean --if-exists gitea

volumes:
  data:
  db:
`;
