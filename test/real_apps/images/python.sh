# python:3, in which pip installs Wagtail 6.3 or 7.0 from wheels in the image, so that builds need no network.
have python:3 && return
begin
packages python3 python3-pip python3-venv python-is-python3
rm -f "$ROOT"/usr/lib/python3*/EXTERNALLY-MANAGED
for version in 6.3 7.0; do
  python3 -m pip download -q -d "$ROOT/wheels" --python-version 3.11 --only-binary :all: \
    "wagtail==$version.*" 'django==5.1.*' gunicorn 'psycopg[binary]' whitenoise dj-database-url
done
finish python:3 debian:12 <<'END'
ENV PIP_NO_INDEX=1 PIP_FIND_LINKS=/wheels PIP_NO_CACHE_DIR=1 PIP_ROOT_USER_ACTION=ignore LANG=C.UTF-8
CMD ["python3"]
END
