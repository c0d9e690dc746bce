# Completion of strongroom for fish. "strongroom completion fish" prints this file.
set -g __strongroom_names @NAMES@
function __strongroom_is --argument-names wanted
  set -l words (commandline -opc)
  set -e words[1]
  set -l name
  for word in $words
    set -l longer $name $word
    contains -- "$longer" $__strongroom_names; or break
    set name $longer
  end
  test "$name" = "$wanted"
end
# Asks for mounts, paths or policies. The first line of the output is the typed word.
function __strongroom_ask
  command -q strongroom; or return
  set -l words (commandline -opc | string escape) (commandline -ct)
  set -g __strongroom_found (printf %s "$words" | command strongroom __complete 2>/dev/null); or return
  # fish completes the value of a flag without the flag's name.
  set __strongroom_found (string replace -r -- '^-[^=]*=' '' $__strongroom_found)
  set -e __strongroom_found[1]
end
complete -c strongroom -f -n __strongroom_ask -a '$__strongroom_found'
complete -c strongroom -x -n __strongroom_ask -a '$__strongroom_found' -o mount -o mount-point -o namespace -o ns -o path -o policy
complete -c strongroom -o help -d 'Explain the command'
@CASES@
