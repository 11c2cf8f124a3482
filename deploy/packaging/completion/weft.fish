# SPDX-License-Identifier: Apache-2.0
# fish completion for weftctl and weftd. The candidates come from `weftctl --complete` (see
# agent/cli/main.c) and `weftd --help`.

function __weftctl_offers
    set -l words (commandline -opc)
    set -l typed (commandline -ct)
    set -l offers ($words[1] --complete $words[2..] "$typed" 2>/dev/null)
    if test "$offers[1]" = :files
        __fish_complete_path "$typed"
    else
        string join \n -- $offers
    end
end

function __weftd_offers
    set -l words (commandline -opc)
    string match -q -- '-*' (commandline -ct)
    and $words[1] --help 2>/dev/null | string replace -rf '^  (--[a-z0-9-]+).*' '$1'
end

complete -c weftctl -f -a '(__weftctl_offers)'
complete -c weftd -a '(__weftd_offers)'
