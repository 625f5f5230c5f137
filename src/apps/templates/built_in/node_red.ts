export const nodeRed = `# description: An editor for flows that connect devices and online services
# documentation: https://nodered.org/docs/
# tags: automation, iot, low-code
# tested-with: Node-RED 4.1 from npm on Debian 12, in an image that follows the official one
# user: admin
# password: $SERVICE_PASSWORD_ADMIN

services:
  node-red:
    image: nodered/node-red:\${NODE_RED_VERSION:-latest}
    restart: unless-stopped
    environment:
      SERVICE_URL_NODERED_1880:
      TZ: \${TZ:-UTC}
      ADMIN_PASSWORD: $SERVICE_PASSWORD_ADMIN
    # The login overrides adminAuth in /data/settings.js, so that the editor is never open.
    entrypoint:
      - sh
      - -ec
      - |
        auth=$$(node -p 'JSON.stringify({ type: "credentials", users: [{ username: "admin", permissions: "*",
          password: require("bcryptjs").hashSync(process.env.ADMIN_PASSWORD, 10) }] })')
        unset ADMIN_PASSWORD
        exec node node_modules/node-red/red.js --userDir /data --define "adminAuth=$$auth" "$$FLOWS"
    volumes:
      - data:/data
    healthcheck:
      test: [CMD, curl, -fsS, -o, /dev/null, "http://127.0.0.1:1880/auth/login"]
      interval: 1m
      start_period: 5m
      start_interval: 2s

volumes:
  data:
`;
