# fastapi:1: Python with FastAPI, uvicorn, SQLAlchemy, Alembic, psycopg2 and RQ, so that builds need no network.
have fastapi:1 && return
begin
packages python3 python-is-python3
site=$ROOT/usr/local/lib/python3.11/dist-packages
python3 -m pip install -q --target "$site" --python-version 3.11 --only-binary :all: \
  fastapi fastapi-cli 'uvicorn[standard]' 'sqlalchemy==2.0.*' alembic psycopg2-binary rq async-timeout
sed -i '1s|^#!.*|#!/usr/bin/python3|' "$site"/bin/*
mv "$site"/bin/* "$ROOT/usr/local/bin/"
finish fastapi:1 debian:12 <<<'ENV LANG=C.UTF-8'
