//! The faults for the alerts about damage and backups.

use anyhow::{Result, ensure};

use super::{Setup, command};

async fn scheduled_backup(setup: &Setup, directory: &str) -> Result<String> {
    let member = &setup.cluster.members[0];
    let directory = member.directory.join(directory);
    command(member, &format!("backup --keep 1 {}", directory.display())).await
}

pub(super) async fn faults(setup: &mut Setup) -> Result<()> {
    let damage = async |setup: &Setup, on: bool| {
        setup.sql(if on {
            "CREATE FUNCTION damage() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE data_corrupted; END';
             CREATE TRIGGER damage BEFORE INSERT ON audit_entry EXECUTE FUNCTION damage()"
        } else {
            "DROP FUNCTION damage CASCADE"
        })?;
        let line = if on { "reload" } else { "storage verify" };
        command(&setup.cluster.members[0], line).await.map(drop)
    };
    setup.fire_and_clear("database-damaged", damage).await?;

    let unmount = async |setup: &Setup, on: bool| {
        let written = scheduled_backup(setup, if on { "absent" } else { "data" }).await;
        ensure!(written.is_err() == on, "{written:?}");
        anyhow::Ok(())
    };
    setup.fire_and_clear("backup-failed", unmount).await?;

    let age = async |setup: &Setup, on: bool| {
        if on {
            setup.sql(r#"UPDATE meta SET value = '{"since":0,"has_failed":false}' WHERE key = 'scheduled_backups'"#)?;
        } else {
            scheduled_backup(setup, "data").await?;
        }
        anyhow::Ok(())
    };
    setup.fire_and_clear("backup-overdue", age).await
}
