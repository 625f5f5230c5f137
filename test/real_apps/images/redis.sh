# redis:7, with VOLUME /data.
have redis:7 && return
begin
chroot "$ROOT" sh -c 'groupadd -r -g 999 redis; useradd -r -u 999 -g redis redis; install -d -o redis -g redis /data'
packages redis-tools
ln -s redis-check-rdb "$ROOT/usr/bin/redis-server"
script /usr/local/bin/docker-entrypoint.sh <<'END'
#!/bin/sh
if [ "$1" = redis-server ] && [ "$(id -u)" = 0 ]; then
  chown -R redis .
  exec setpriv --reuid redis --regid redis --clear-groups "$@" --protected-mode no
fi
exec "$@"
END
finish redis:7 debian:12 <<'END'
VOLUME /data
WORKDIR /data
EXPOSE 6379
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["redis-server"]
END
