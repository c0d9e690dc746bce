#compdef strongroom
# Completion of strongroom for zsh. "strongroom completion zsh" prints this file.
_strongroom() {
  local name='' word found line="${words[1,CURRENT-1]} $QIPREFIX$PREFIX"
  local -a members flags names
  for word in "${(@)words[2,CURRENT-1]}"; do
    word=${name:+$name }$word
    case $word in
      @NAMES@) name=$word ;;
      *) break ;;
    esac
  done
  case $name in
@CASES@
  esac
  if (( $#members )); then
    _describe command members
  elif found=$(print -rn -- "$line" | command strongroom __complete 2>/dev/null); then
    # The first line is the typed word. The others are mounts, paths or policies.
    names=("${(@f)found}")
    shift names
    compadd -S '' -- ${(M)names:#*/}
    compadd -- ${names:#*/}
    (( $#names ))
  else
    _arguments "${flags[@]}" '-help[Explain the command]' '*:argument:_files'
  fi
}
# zsh either loads this file from fpath as the body of the function, or the user sources it.
if [[ $funcstack[1] == _strongroom ]]; then _strongroom "$@"; else compdef _strongroom strongroom; fi
