# The threshold of the alert `backup-overdue`, in seconds, for a calendar event of systemd.time(7).
# It errs on the long side, so that a timer that works raises no alert.
event:
let
  day = 86400;
  letters = text: builtins.genList (index: builtins.substring index 1 text) 26;
  toLower = builtins.replaceStrings (letters "ABCDEFGHIJKLMNOPQRSTUVWXYZ") (letters "abcdefghijklmnopqrstuvwxyz");
  words = builtins.filter builtins.isString (builtins.split " +" (toLower event));
  has = pattern: builtins.any (word: builtins.match pattern word != null) words;

  hasWeekday = has "(mon|tue|wed|thu|fri|sat|sun).*";
  hasDate = has "[0-9*].*[-~].*" && !has "(\\*-)?\\*-\\*";
  # Only the days up to the 28th exist in every month.
  isMonthly = has "(\\*-)?\\*-(0?[1-9]|1[0-9]|2[0-8])([,./][0-9,./]*)?";
in
if has "monthly" || isMonthly && !hasWeekday then
  32 * day
else if has "quarterly|.*(annual|year)ly" || hasDate then
  367 * day
else if has "weekly" || hasWeekday then
  8 * day
else
  day * 3 / 2
