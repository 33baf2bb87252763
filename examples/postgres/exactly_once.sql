create table payments (id varchar(100) not null, cents bigint not null check (cents > 0));
create table offsets (topic text, partition int, next_offset bigint, primary key (topic, partition));
create table dead_letters (topic text, partition int, record_offset bigint, key bytea, value bytea, error text);
