# SPDX-License-Identifier: Apache-2.0
# bash completion for weftctl and weftd. The candidates come from `weftctl --complete` (see
# agent/cli/main.c) and `weftd --help`.

_weftctl() {
	local line=${COMP_LINE:0:COMP_POINT} words word
	# Split the line ourselves, because bash also splits COMP_WORDS at "=" and ":".
	read -ra words <<<"$line"
	[[ $line == *[[:blank:]] ]] && words+=("")
	COMPREPLY=()
	while IFS=$'\t' read -r word _; do
		if [[ $word == :files ]]; then
			compopt -o default
		else
			COMPREPLY+=("$word")
		fi
	done < <("$1" --complete "${words[@]:1}" 2>/dev/null)
}

_weftd() {
	local flags
	flags=$("$1" --help 2>/dev/null | sed -n 's/^  \(--[a-z0-9-]*\).*/\1/p')
	COMPREPLY=()
	[[ $2 != -* ]] || mapfile -t COMPREPLY < <(compgen -W "$flags" -- "$2")
}

complete -F _weftctl weftctl
complete -o default -F _weftd weftd
