# The threshold that nix/backup-overdue.nix gives to calendar events.
let
  allGet = hours: builtins.all (event: import ../../nix/backup-overdue.nix event == hours * 3600);
in
{
  "a daily backup is overdue after 36 hours" =
    allGet 36 [ "03:00" "hourly" "daily UTC" "*-*-* 00/6:00" "*-*-*" "3:00 America/Port-au-Prince" "03:00 Europe/Monaco" ];
  "a weekly backup is overdue after 8 days" = allGet (8 * 24) [ "weekly" "Sun" "Mon..Fri 03:00" "SAT,sunday *-*-* 03:00" ];
  "a monthly backup is overdue after 32 days" = allGet (32 * 24) [ "monthly" "*-*-01 03:00" "*-*-1,15" "*-28" "*-*-1/2 03:00" ];
  "any other backup is overdue after a year" =
    allGet (367 * 24) [ "quarterly" "semiannually" "yearly" "*-*-31" "*-01..06-* 03:00" "Sat *-*-1..7 03:00" "*-02~01" ];
}
