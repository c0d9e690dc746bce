# Completion of strongroom for bash. "strongroom completion bash" prints this file.

# Completes a mount, path or policy. $1 is the text that bash replaces, which begins after = or :.
_strongroom_names() {
  local line=${COMP_LINE-} found typed word
  found=$(printf %s "${line:0:${COMP_POINT-0}}" | command strongroom __complete 2>/dev/null) || return
  compopt +o default 2>/dev/null
  {
    IFS= read -r typed
    while IFS= read -r word; do
      word=${word#"$typed"}
      if [[ $word ]]; then printf -v word %q "$word"; fi
      COMPREPLY+=("$1$word")
    done
  } <<<"$found"
  if [[ ${COMPREPLY[0]-} == */ ]]; then compopt -o nospace 2>/dev/null; fi
  return 0
}

_strongroom() {
  local name='' members='' flags='' word current=${COMP_WORDS[COMP_CWORD]}
  for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    word=${name:+$name }$word
    case $word in
      @NAMES@) name=$word ;;
      *) break ;;
    esac
  done
  case $name in
@CASES@
  esac
  COMPREPLY=()
  if [[ $flags ]] && _strongroom_names "${2-}"; then return 0; fi
  if [[ $current == -* ]]; then members="$flags -help"; fi
  for word in $members; do
    if [[ $word == "$current"* ]]; then COMPREPLY+=("$word"); fi
  done
  # The value of a flag follows without a space.
  if [[ ${#COMPREPLY[@]} == 1 && ${COMPREPLY[0]} == *= ]]; then compopt -o nospace 2>/dev/null; fi
  return 0
}
complete -o default -F _strongroom strongroom
