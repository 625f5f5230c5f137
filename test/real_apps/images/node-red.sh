# node-red:4.0 and node-red:4.1, which run as user 1000, have a HEALTHCHECK, and use /data without a VOLUME.
if ! have node:18; then
  begin
  packages nodejs
  chroot "$ROOT" useradd -u 1000 -d /usr/src/node-red node-red
  finish node:18 debian:12 </dev/null
fi
for version in 4.0 4.1; do
  have node-red:$version && continue
  begin
  home=$ROOT/usr/src/node-red
  mkdir -p "$home" "$ROOT/data"
  npm install --prefix "$home" --silent --no-audit --no-fund --no-package-lock --omit=optional --ignore-scripts \
    "node-red@$version"
  rm -f "$home/node_modules/.package-lock.json"
  echo '[]' >"$ROOT/data/flows.json"
  chown -R 1000:0 "$home" "$ROOT/data"
  finish node-red:$version node:18 <<'END'
USER node-red
WORKDIR /usr/src/node-red
ENV FLOWS=flows.json
EXPOSE 1880
HEALTHCHECK CMD curl -s -o /dev/null http://127.0.0.1:1880/
ENTRYPOINT ["sh", "-c", "exec node node_modules/node-red/red.js --userDir /data $FLOWS \"$@\"", "sh"]
END
done
