# php:8-fpm, which keeps its environment and logs to stderr. It also has nginx.
have php:8-fpm && return
begin
packages php8.2-fpm nginx-light
ln -s php-fpm8.2 "$ROOT/usr/sbin/php-fpm"
mkdir -p "$ROOT/run/php"
cat >"$ROOT/etc/php/8.2/fpm/pool.d/zz-docker.conf" <<'END'
[global]
daemonize = no
error_log = /proc/self/fd/2
[www]
listen = 9000
clear_env = no
catch_workers_output = yes
END
finish php:8-fpm debian:12 <<'END'
WORKDIR /var/www/html
STOPSIGNAL SIGQUIT
EXPOSE 9000
CMD ["php-fpm"]
END
