# Restores a private item of pinfold with age 1.3 or newer. In its folder, type:
#     sh restore.sh KEYFILE NEW-FOLDER
# It checks no signature, and restores no dates or permissions.
umask 077
lacks() { printf 'not restored: %s\n' "$*" >&2; status=1; }
for tool in age age-plugin-batchpass head wc; do
  command -v $tool >/dev/null || { echo "$tool is not installed" >&2; exit 1; }
done
mkdir "${2:?name KEYFILE and NEW-FOLDER}" && tmp=$(mktemp -d "${2%/}.XXXXXX") || exit 1
trap 'rm -rf "$tmp"' EXIT; trap 'exit 1' INT TERM HUP
age -d -i "$1" index.age >"$tmp/0" </dev/null || exit 1
printf '%s.' "$2" >"$tmp/0.in"; next=0 dirs=0 status=0
while [ $next -le $dirs ]; do
  in=$(cat "$tmp/$next.in") last=
  while read -r kind size object key sum head mode time total name; do
    [ -n "$name" ] || continue
    to=$(printf '%b.' "$name"); base=${to%.} to=${in%.}/${to%.}
    if [ "$name" != "$last" ]; then
      last=$name skip=
      case $base in .) to=${in%.} ;; */*) skip=1 ;; *) [ -e "$to" ] || [ -L "$to" ] && skip=1 ;; esac
      [ -z "$skip" ] || { lacks "$to: the name exists"; continue; }
      if [ "$kind" = d ]; then
        mkdir -p "$to" || { lacks "$to"; skip=1; continue; }
        dirs=$((dirs + 1)); printf '%s.' "$to" >"$tmp/$dirs.in"; : >"$tmp/$dirs" || exit 1
      fi
    fi
    [ -z "$skip" ] || continue
    AGE_PASSPHRASE=$key age -d -j batchpass "data/$object" </dev/null >"$tmp/padded" &&
      head -c "$size" "$tmp/padded" >"$tmp/piece" && [ $(wc -c <"$tmp/piece") -eq "$size" ] &&
      case $kind in
        d) cat "$tmp/piece" >>"$tmp/$dirs" ;;
        f) cat "$tmp/piece" >>"$to" ;;
        l) ln -s -- "$(cat "$tmp/piece")" "$to" ;;
      esac || lacks "all of $to"
  done <"$tmp/$next"
  next=$((next + 1))
done
exit $status
