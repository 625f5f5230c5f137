# crowd:wagtail and crowd:rails, the builds of those fixtures. Wagtail accepts any domain under home.arpa.
. "$here/python.sh"
. "$here/rails.sh"
for app in wagtail rails; do
  have crowd:$app && continue
  rm -rf "$WORK/context"
  cp -r "$here/../../fixtures/real_apps/$app" "$WORK/context"
  sed -i "s|^FROM |FROM $PREFIX/|" "$WORK/context/Dockerfile"
  [ $app != wagtail ] || sed -i 's/\["wagtail.home/[".home/' "$WORK/context/mysite/settings.py"
  docker build -q -t "$PREFIX/crowd:$app" "$WORK/context" >/dev/null 2>"$WORK/build.log" ||
    { cat "$WORK/build.log" >&2; exit 1; }
  echo "built $PREFIX/crowd:$app"
done
