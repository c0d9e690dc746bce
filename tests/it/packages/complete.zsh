# Types each argument and a tab into an interactive zsh, and prints the completed lines.
# The current folder contains the completion script as _strongroom.
zmodload zsh/zpty
cat >setup <<'END'
fpath=($PWD $fpath)
autoload -U compinit && compinit -u -D
save() { print -r -- $BUFFER >>completed; BUFFER=''; print SAVED }
zle -N save
bindkey -e
bindkey '^T' save
PS1='READY>'
END
zpty shell TERM=xterm zsh -f -i
zpty -w shell 'source ./setup'
zpty -r shell output '*READY>*'
for line in "$@"; do
  zpty -w -n shell "$line"$'\t\C-t'
  zpty -r shell output '*SAVED*'
done
zpty -d shell
cat completed
