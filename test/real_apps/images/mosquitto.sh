# mosquitto:2 with its clients. It reads /mosquitto/config/mosquitto.conf, as eclipse-mosquitto does.
have mosquitto:2 && return
begin
chroot "$ROOT" sh -c 'groupadd -g 1883 mosquitto; useradd -u 1883 -g mosquitto mosquitto'
packages mosquitto mosquitto-clients
chroot "$ROOT" install -d -o mosquitto -g mosquitto /mosquitto/{config,data,log}
touch "$ROOT/mosquitto/config/mosquitto.conf"
script /docker-entrypoint.sh <<'END'
#!/bin/sh
[ "$(id -u)" != 0 ] || chown -R mosquitto: /mosquitto/data /mosquitto/log
exec "$@"
END
finish mosquitto:2 debian:12 <<'END'
VOLUME /mosquitto/data /mosquitto/log
EXPOSE 1883
ENTRYPOINT ["/docker-entrypoint.sh"]
CMD ["/usr/sbin/mosquitto", "-c", "/mosquitto/config/mosquitto.conf"]
END
