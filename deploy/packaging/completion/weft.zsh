#compdef weftctl weftd
# SPDX-License-Identifier: Apache-2.0
# zsh completion for weftctl and weftd. The candidates come from `weftctl --complete` (see
# agent/cli/main.c) and `weftd --help`.

local -a offers

if [[ $service == weftctl ]]; then
	offers=(${(f)"$($words[1] --complete "${(@Q)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null)"})
elif [[ $PREFIX == -* ]]; then
	offers=(${(f)"$($words[1] --help 2>/dev/null | sed -n 's/^  \(--[a-z0-9-]*\).*/\1/p')"})
else
	offers=(:files)
fi

if [[ $offers[1] == :files ]]; then
	_files
else
	offers=("${(@)offers/$'\t'/:}")
	_describe $service offers
fi
