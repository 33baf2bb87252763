create table payments (id varchar(100) primary key, cents bigint not null check (cents > 0));
