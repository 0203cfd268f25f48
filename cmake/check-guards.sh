#!/usr/bin/env bash
# Finds guards that have no name, and so release their lock at the end of their own expression. The compiler
# refuses a test of such a guard, but not these:
#
#     co_await locks.lock("job");    const auto lost = locks.lock("job").stop_token();
#
# Usage: check-guards.sh -p BUILD_FOLDER FILE...    with a compile_commands.json in that folder
#        check-guards.sh FILE... -- COMPILER_FLAG...
# Prints each as file:line:column. The result is 1 if there is one, and 2 if a file could not be checked.
# It needs clang-query-22 (Debian and Ubuntu: clang-tools-22). CLANG_QUERY may give another name for that program.
# If it does not find libstdc++ 16, add --extra-arg=--gcc-install-dir=FOLDER before the files.
set -euo pipefail

guard='"::kunci::BasicAsyncLockGuard", "::kunci::BasicAsyncMultiLockGuard", "::kunci::BasicCallbackLockGuard"'
guard="classTemplateSpecializationDecl(hasAnyName($guard))"
guard="anyOf(cxxRecordDecl(hasAnyName(\"::kunci::LockGuard\", \"::kunci::MultiLockGuard\")), $guard)"
guard="hasCanonicalType(hasDeclaration(decl($guard)))"
optional="classTemplateSpecializationDecl(hasAnyName(\"::std::optional\", \"::kunci::MaybeGuard\"),"
optional+=" hasTemplateArgument(0, refersToType(qualType($guard))))"
of_guard="hasType(qualType(anyOf($guard, hasCanonicalType(hasDeclaration($optional)))))"
# Clang binds each new guard to a temporary. That is no mistake if the guard is moved on, or released by hand.
made='cxxBindTemporaryExpr(has(callExpr(unless(callee(functionDecl(isInStdNamespace()))))))'
new="expr($of_guard, anyOf($made, coawaitExpr()))"
content="expr(anyOf(cxxOperatorCallExpr(hasOverloadedOperatorName(\"*\"), hasArgument(0, ignoringParenImpCasts($new))),"
content+=" cxxMemberCallExpr(callee(namedDecl(hasName(\"value\"))), on($new))))"
unnamed="expr(anyOf($new, $content))"
temporary="ignoringParenImpCasts($unnamed)"
questions='"has_value", "held", "remaining", "valid_until", "stop_token", "fencing_token", "token"'
asked="cxxMemberCallExpr(callee(decl(anyOf(cxxConversionDecl(), namedDecl(hasAnyName($questions))))), on($temporary))"
compared="cxxOperatorCallExpr(hasAnyOverloadedOperatorName(\"==\", \"!=\", \"->\"), hasAnyArgument($temporary))"
ignored="cxxOperatorCallExpr(hasArgument(0, declRefExpr(to(varDecl(hasName(\"::std::ignore\"))))), hasArgument(1, $temporary))"
dropped="explicitCastExpr(hasDestinationType(voidType()), hasSourceExpression($temporary))"
statement="exprWithCleanups(has($unnamed), hasParent(stmt(unless(anyOf(expr(), returnStmt(), declStmt())))))"
dangling="exprWithCleanups(has(expr(ignoringParenImpCasts($content))), hasParent(varDecl(hasType(referenceType()))))"
mistake="expr(unless(isExpansionInSystemHeader()), unless(isExpansionInFileMatching(\"include/kunci/\")),"
mistake+=" anyOf($asked, $compared, $ignored, $dropped, $statement, $dangling))"

# Asio turns its coroutines off for some clangs, though the project's own compiler has them.
options=(--extra-arg={-w,-D{,BOOST_}ASIO_HAS_{CO_AWAIT,STD_COROUTINE}=1} -c 'set output diag' -c "match $mistake")
said=$(LC_ALL=C "${CLANG_QUERY:-clang-query-22}" "${options[@]}" "$@" 2>&1) || said+=$'\nerror: clang-query has failed'
said=$(grep -v '^error: unknown argument' <<<"$said" || true) # a flag of g++, such as -fno-gnu-unique
if grep -qE '(^|: )(fatal )?error: ' <<<"$said" || ! grep -qE '^[0-9]+ match' <<<"$said"; then
    printf '%s\n' "$said" >&2
    exit 2
fi
advice='warning: this guard has no name, so its lock is released at once; name it, or use with_lock'
found=$(sed -n "s/: note: \"root\" binds here\$/: $advice/p" <<<"$said" | sort -t: -u -k1,1 -k2,2n -k3,3n)
[ -n "$found" ] || exit 0
printf '%s\n' "$found"
exit 1
